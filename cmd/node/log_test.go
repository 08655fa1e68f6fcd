package node_test

import (
	"context"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/logs"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/live"
)

func TestD26LogLinesArePublishedToLogExchange(t *testing.T) {
	t.Parallel()
	log, err := logs.Open(logs.Config{Publish: true, InExchange: logs.Output{Level: slog.LevelInfo, JSON: true}})
	if err != nil {
		t.Fatal(err)
	}
	n := live.Start(t, node.Config{Log: log, Logger: log.Logger()}, "n")[0]
	conn, err := amqp.Dial("amqp://guest:guest@" + n.AMQP)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(t.Context(), live.Patience)
	defer cancel()
	var ch *amqp.Channel
	for { // retry, because the exchange does not exist until shortly after startup
		if ch, err = conn.Channel(); err != nil {
			t.Fatal(err)
		}
		if _, err := ch.QueueDeclare("lines", true, false, false, false, nil); err != nil {
			t.Fatal(err)
		}
		if err = ch.QueueBind("lines", "warning", "amq.rabbitmq.log", false, nil); err == nil {
			break
		} else if ctx.Err() != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Millisecond)
	}
	lines, err := ch.ConsumeWithContext(ctx, "lines", "", true, false, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	began := time.Now().Truncate(time.Second)
	log.Logger().Info("this is not asked for")
	log.Logger().Warn("hello")
	line := <-lines
	for line.RoutingKey == "warning" && !strings.Contains(string(line.Body), `"msg":"hello"`) { // a slow node logs warnings of its own
		line = <-lines
	}
	if line.RoutingKey != "warning" || line.ContentType != "application/json" || line.Headers["node"] != "n" || line.Timestamp.Before(began) {
		t.Errorf("%+v", line)
	}
	closed := ch.NotifyClose(make(chan *amqp.Error, 1))
	if err := ch.PublishWithContext(ctx, "amq.rabbitmq.log", "warning", false, false, amqp.Publishing{}); err != nil {
		t.Fatal(err)
	}
	if err := <-closed; err == nil || err.Code != amqp.AccessRefused {
		t.Errorf("publishing to the log exchange: %v", err)
	}
}

func TestClientsCannotDeclareTheLogExchange(t *testing.T) {
	t.Parallel()
	n := live.Start(t, node.Config{}, "n")[0]
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPut, "http://"+n.HTTP+"/api/exchanges/%2F/amq.rabbitmq.log", strings.NewReader(`{"type":"topic","durable":true,"internal":true}`))
	if err != nil {
		t.Fatal(err)
	}
	r.SetBasicAuth("guest", "guest")
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusUnauthorized { // the API responds with 401 for any reserved name
		t.Errorf("the API responded with %s", answer.Status)
	}
}
