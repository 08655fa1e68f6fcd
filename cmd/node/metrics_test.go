package node_test

import (
	"errors"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/live"
)

// The metrics of connections and channels match the client's activity.
func TestPerConnectionAndPerChannelMetrics(t *testing.T) {
	t.Parallel()
	n := live.Start(t, node.Config{Metrics: "127.0.0.1:0"}, "n1")[0]
	c, err := amqp.Dial("amqp://guest:guest@" + n.AMQP)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ch, err := c.Channel()
	if err == nil {
		err = ch.Confirm(false)
	}
	if err != nil {
		t.Fatal(err)
	}
	if _, err := ch.QueueDeclare("q", true, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	confirmed, err := ch.PublishWithDeferredConfirmWithContext(t.Context(), "", "q", false, false, amqp.Publishing{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := confirmed.WaitContext(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := ch.QueueDeclarePassive("q", true, false, false, false, nil); err != nil { // a round trip ensures that earlier frames were counted
		t.Fatal(err)
	}
	name := c.LocalAddr().String() + " -> " + n.AMQP
	body := scrape(t, n, "/metrics/detailed?family=connection_metrics&family=channel_exchange_metrics"+
		"&family=channel_metrics&family=queue_exchange_metrics&family=auth_attempt_metrics")
	for _, want := range []string{
		`rabbitmq_detailed_connection_channels{channel="` + name + `"} 1`,
		`rabbitmq_detailed_channel_messages_published_total{channel="` + name + ` (1)",vhost="/"} 1`,
		`rabbitmq_detailed_channel_consumers{channel="` + name + ` (1)"} 0`,
		`rabbitmq_detailed_queue_exchange_messages_published_total{queue="q",queue_vhost="/"} 1`,
		`rabbitmq_detailed_auth_attempts_succeeded_total{protocol="amqp091"} 1`,
	} {
		if !strings.Contains(body, want+"\n") {
			t.Errorf("the metrics lack %s\n%s", want, body)
		}
	}
	body = scrape(t, n, "/metrics")
	if !strings.Contains(body, "\nwarren_gossip_health_score 0\n") || !strings.Contains(body, "\nwarren_batch_apply_seconds_count ") || strings.Contains(body, "\nwarren_batch_apply_seconds_count 0\n") {
		t.Errorf("want an applied batch and a gossip health score of 0:\n%s", body)
	}
}

func TestStreamConsumerMetrics(t *testing.T) {
	t.Parallel()
	n := live.Start(t, node.Config{Metrics: "127.0.0.1:0"}, "n1")[0]
	c, err := amqp.Dial("amqp://guest:guest@" + n.AMQP)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ch, err := c.Channel()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := ch.QueueDeclare("s", true, false, false, false, amqp.Table{"x-queue-type": "stream"}); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(ch.Confirm(false), ch.Qos(1, 0, false)); err != nil {
		t.Fatal(err)
	}
	for range 3 {
		confirmed, err := ch.PublishWithDeferredConfirmWithContext(t.Context(), "", "s", false, false, amqp.Publishing{})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := confirmed.WaitContext(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	deliveries, err := ch.Consume("s", "", false, false, false, false, amqp.Table{"x-stream-offset": "first"})
	if err != nil {
		t.Fatal(err)
	}
	first := <-deliveries
	const want = `rabbitmq_detailed_stream_consumer_max_offset_lag{queue="s",vhost="/"} 2`
	if body := scrape(t, n, "/metrics/detailed?family=stream_consumer_metrics"); !strings.Contains(body, "\n"+want+"\n") {
		t.Errorf("after reading 1 of 3 messages, the metrics lack %s\n%s", want, body)
	}
	if err := first.Ack(false); err != nil {
		t.Fatal(err)
	}
	acked := regexp.MustCompile(`(?m)^rabbitmq_queue_messages_acked_total\{.*queue="s".*\} 1$`)
	for until := time.Now().Add(live.Patience); !acked.MatchString(scrape(t, n, "/metrics/per-object")); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(until) {
			t.Fatalf("after an ack, the metrics lack %s\n%s", acked, scrape(t, n, "/metrics/per-object"))
		}
	}
}

// scrape scrapes a metrics path and returns the response body.
func scrape(t *testing.T, n live.Node, path string) string {
	t.Helper()
	r, err := http.Get("http://" + listeners(t, n)["http/prometheus"] + path)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(body)
}
