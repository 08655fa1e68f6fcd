//go:build long

package move

import (
	"flag"
	"fmt"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/cluster"
)

var (
	queueFederationMessages = flag.Int("queue-federation-messages", 500, "messages that queue federation carries between two kills")
	queueFederationRate     = flag.Int("queue-federation-rate", 500, "messages per second that are published to the upstream queue")
	queueFederationBacklog  = flag.Int("queue-federation-backlog", 5000, "messages that wait upstream before the consumer starts")
)

func TestQueueFederation(t *testing.T) {
	r := RabbitMQ(t, "rabbitmq_federation", "rabbitmq_federation_management")
	w := Warren(t, cluster.Options{})
	t.Run("both brokers' links look the same", func(t *testing.T) {
		want, got := describeQueueLink(w.For(t), r.For(t), "to-rabbit"), describeQueueLink(r.For(t), w.For(t), "to-warren")
		if got != want {
			t.Errorf("Warren's link:\n%s\nRabbitMQ's link:\n%s", got, want)
		}
	})
	t.Run("a backlog moves only to consumers", func(t *testing.T) { federateQueueBothWays(r.For(t), w.For(t), "both") })
	t.Run("Warren is downstream", func(t *testing.T) { federateQueueThroughKills(r.For(t), w.For(t), "pulled") })
	t.Run("Warren is upstream", func(t *testing.T) { federateQueueThroughKills(w.For(t), r.For(t), "pushed") })
}

// federateQueue federates the quorum queue "q" in a vhost, and returns the status of the running link.
func federateQueue(up, down *Broker, vhost string) (link map[string]any) {
	uris := createVHosts(up, down, vhost)
	down.Declare(vhost, "q", amqp.Table{"x-queue-type": "quorum"})
	down.Do("PUT", "parameters/federation-upstream/"+vhost+"/u", fmt.Sprintf(`{"value":{"uri":%s,"reconnect-delay":1}}`, uris))
	down.Do("PUT", "policies/"+vhost+"/p", `{"pattern":"^q$","apply-to":"queues","definition":{"federation-upstream":"u"}}`)
	return awaitFederationLink(down, vhost)
}

// describeQueueLink starts a federation link. It describes the link's status, the upstream queue and consumer, and one forwarded message.
func describeQueueLink(up, down *Broker, vhost string) string {
	t, link := down.t, federateQueue(up, down, vhost)
	defer down.Do("DELETE", "policies/"+vhost+"/p", "")
	var text strings.Builder
	for _, field := range []string{"type", "vhost", "upstream", "queue", "upstream_queue", "consumer_tag", "uri"} {
		fmt.Fprintln(&text, field, link[field])
	}
	deliveries, err := down.Channel(vhost).Consume("q", "", false, false, false, false, nil)
	check(t, err)
	Eventually(t, func() error {
		var consumers []struct {
			Tag       string `json:"consumer_tag"`
			Prefetch  int    `json:"prefetch_count"`
			Arguments map[string]any
		}
		up.Get("consumers/"+vhost, &consumers)
		if len(consumers) != 1 {
			return fmt.Errorf("the upstream's consumers are %v", consumers)
		}
		var queue struct{ Durable, Arguments any }
		up.Get("queues/"+vhost+"/q", &queue)
		fmt.Fprintf(&text, "%+v %+v\n", consumers, queue)
		return nil
	})
	ch := up.Channel(vhost)
	check(t, ch.QueueBind("q", "key", "amq.direct", false, nil))
	check(t, ch.Publish("amq.direct", "key", false, false, amqp.Publishing{UserId: "guest", AppId: "app", Headers: amqp.Table{"n": int8(1), "CC": []any{"a"}}}))
	Eventually(t, func() error {
		select {
		case m := <-deliveries:
			fmt.Fprintf(&text, "%q %q user=%q app=%q %#v\n", m.Exchange, m.RoutingKey, m.UserId, m.AppId, m.Headers)
			return nil
		default:
			return fmt.Errorf("no message has arrived in %s", vhost)
		}
	})
	names := []string{vhost, "VHOST"}
	for _, n := range up.Nodes {
		names = append(names, n.AMQP, "ADDRESS")
	}
	return strings.NewReplacer(names...).Replace(text.String())
}

// federateQueueBothWays makes two queues upstreams of each other. It then drains a backlog in each direction.
func federateQueueBothWays(a, b *Broker, vhost string) {
	federateQueue(a, b, vhost)
	defer b.Do("DELETE", "policies/"+vhost+"/p", "")
	federateQueue(b, a, vhost)
	defer a.Do("DELETE", "policies/"+vhost+"/p", "")
	for _, pair := range [][2]*Broker{{a, b}, {b, a}} {
		up, down, l := pair[0], pair[1], NewLedger(a.t)
		Eventually(a.t, func() error { return queueHasNoConsumers(vhost, up, down) })
		l.Publish(up, Route{VHost: vhost, Key: "q"}, *queueFederationBacklog)
		if stayed, moved := up.Ready(vhost, "q"), down.Ready(vhost, "q"); stayed != *queueFederationBacklog || moved != 0 {
			a.t.Fatalf("without consumers, %d messages have stayed and %d have moved", stayed, moved)
		}
		start, stop := time.Now(), l.StartConsumer(down, vhost, "q", nil)
		counts := l.CheckNoLoss()
		a.t.Logf("to Warren: %v, %+v in %v", down.Warren != nil, counts, time.Since(start))
		stop()
		for _, broker := range pair { // purge both queues, because lost acknowledgements can leave messages behind
			Eventually(a.t, func() error { return queueHasNoConsumers(vhost, broker) })
			broker.Do("DELETE", "queues/"+vhost+"/q/contents", "")
		}
		if counts.Duplicates > 0 {
			a.t.Errorf("%d duplicates without a failure", counts.Duplicates)
		}
	}
}

func queueHasNoConsumers(vhost string, brokers ...*Broker) error {
	for _, b := range brokers {
		ch := b.Channel(vhost)
		q, err := ch.QueueDeclarePassive("q", true, false, false, false, nil)
		if err != nil || q.Consumers > 0 {
			return fmt.Errorf("the queue has %d consumers, error %v", q.Consumers, err)
		}
	}
	return nil
}

// federateQueueThroughKills runs a federation link under load. Meanwhile, it kills the RabbitMQ node and each Warren node in turn.
func federateQueueThroughKills(up, down *Broker, vhost string) {
	federateQueue(up, down, vhost)
	l := NewLedger(down.t)
	stopConsumer := l.StartConsumer(down, vhost, "q", nil)
	defer stopConsumer()
	stopPublisher := l.StartPublisher(up, Route{VHost: vhost, Key: "q"}, *queueFederationRate)
	killEachNode(up, down, func() { l.AwaitReceived(*queueFederationMessages) })
	stopPublisher()
	down.t.Logf("%+v", l.CheckNoLoss())
	down.Do("DELETE", "policies/"+vhost+"/p", "")
}
