package amqp10_test

import (
	"testing"

	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire10"
)

var toJMSQueue = wire10.Entry{Key: wire10.Symbol("x-opt-jms-dest"), Value: int8(0)}

func TestJMSQueueNameMayHaveSlashes(t *testing.T) {
	for address, name := range map[string]string{
		"jms/queue/orders": "jms/queue/orders", "/jms/a/b/c/d/e/": "/jms/a/b/c/d/e/", "queues/a": "queues/a", "a%2Fb": "a/b", "/queue/a": "a",
	} {
		run(t, func(t *testing.T, r *rig) {
			j := r.jms("a")
			wantCondition(t, j.Consume(0, "k", amqp10test.JMSSource(address, "", "queue")), "")
			j.Produce(1, address, "queue")
			putTexts(j, 1, nil, "named")
			j.Produce(2, "", "")
			j.Put(2, nil, amqp10test.JMSMessage("anonymous", address, toJMSQueue))
			if n := r.ready(name); n != 2 {
				t.Errorf("%s: %d messages, want 2", address, n)
			}
			j.Take(0, nil, "named anonymous")
			wantCondition(t, j.Consume(3, "not JMS", sourceAt("queues/a")), wire10.InvalidField)
		})
	}
}

func TestJMSQueueHasTheDefaultQueueType(t *testing.T) {
	for preset, want := range map[string]string{"": "classic", "quorum": "quorum", "stream": "classic"} {
		run(t, func(t *testing.T, r *rig) {
			r.declare("existing")
			must(r.Apply(t.Context(), topology.UpdateVHost{VHost: topology.VHost{Name: "/", DefaultQueueType: preset}}))
			j := r.jms("a")
			j.Produce(0, "producer", "queue")
			wantCondition(t, j.Consume(1, "k", amqp10test.JMSSource("consumer", "", "queue")), "")
			j.Produce(2, "", "")
			j.Put(2, nil, amqp10test.JMSMessage("a", "anonymous", toJMSQueue))
			j.Produce(3, "existing", "queue")
			wantCondition(t, j.Consume(4, "not JMS", &wire10.Source{Address: wire10.Some("other"), Durable: 1}), "")
			for name, want := range map[string]string{"producer": want, "consumer": want, "anonymous": want, "existing": "classic", "other": "classic"} {
				if q := r.Queue("/", name); q.Type() != want || !q.Durable {
					t.Errorf("default %q: %s is %s and durable = %v, want durable %s", preset, name, q.Type(), q.Durable, want)
				}
			}
		})
	}
}

func TestJMSLinkAcceptsAMessageWithoutBodyAndPriority(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		j := r.jms("a")
		j.Produce(0, "q", "queue")
		j.Put(0, nil, (&wire10.Header{Durable: true}).Append(nil))
		c, _ := r.attachConsumer()
		c.Credit(0, 0, 1)
		got := must(wire10.ScanMessage(c.Next().Payload))
		if h := must(wire10.ParseHeader(got.Header)); got.Body != nil || h.Priority != wire10.Some[uint8](4) {
			t.Errorf("body %q and priority %v", got.Body, h.Priority)
		}

		j.AttachSender(1, "/queues/q")
		j.Start(1, nil, (&wire10.Header{Durable: true}).Append(nil))
		wantCondition(t, j.Detached(), wire10.DecodeError)
	})
}
