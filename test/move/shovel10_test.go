//go:build long

package move

import (
	"context"
	"reflect"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/cluster"
)

func TestAMQP10Shovels(t *testing.T) {
	r := RabbitMQ(t, "rabbitmq_shovel", "rabbitmq_shovel_management")
	w := Warren(t, cluster.Options{Size: 1})
	t.Run("a message survives a round trip", func(t *testing.T) { shovelRoundTrip10(t, r.For(t), w.For(t)) })
	t.Run("pauses make no duplicates", func(t *testing.T) { pauseShovels10(t, r.For(t), w.For(t)) })
	t.Run("released messages", func(t *testing.T) { shovelToExchange10(t, r.For(t), w.For(t)) })
}

// end10 returns the shovel settings for an AMQP 1.0 endpoint. side is "src" or "dest".
func end10(side, uri, address string) shovelKeys {
	return shovelKeys{side + "-protocol": "amqp10", side + "-uri": uri, side + "-address": address}
}

func shovelRoundTrip10(t *testing.T, r, w *Broker) {
	r.Declare("/", "out", nil)
	w.Declare("/", "via", nil)
	r.Declare("/", "back", amqp.Table{"x-queue-type": "quorum"})
	defineShovel(t, w, "in", end10("src", r.URI("/"), "/queues/out"), end10("dest", "amqp://", "/queues/via"))
	defineShovel(t, w, "out", end10("src", w.URI("/"), "/queues/via"), end10("dest", r.URI("/"), "/queues/back"), shovelKeys{"dest-add-forward-headers": true})

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	conn, err := amqp10.Dial(ctx, r.URI("/"), nil)
	check(t, err)
	defer conn.Close()
	session, err := conn.NewSession(ctx, nil)
	check(t, err)
	sender, err := session.NewSender(ctx, "/queues/out", nil)
	check(t, err)
	receiver, err := session.NewReceiver(ctx, "/queues/back", nil)
	check(t, err)
	sent := &amqp10.Message{
		Header:                &amqp10.MessageHeader{Durable: true, Priority: 7},
		Annotations:           amqp10.Annotations{"x-own": "kept"},
		Properties:            &amqp10.MessageProperties{MessageID: amqp10.UUID{1}, Subject: new("s"), GroupSequence: new(uint32(3))},
		ApplicationProperties: map[string]any{"n": uint64(1 << 63)},
		Data:                  [][]byte{make([]byte, 300_000), []byte("second")},
		Footer:                amqp10.Annotations{"x-sum": int32(1)},
	}
	check(t, sender.Send(ctx, sent, nil))
	got, err := receiver.Receive(ctx, nil)
	check(t, err)
	bare := func(m *amqp10.Message) []any {
		return []any{m.Header.Durable, m.Header.Priority, m.Annotations["x-own"], m.Properties, m.ApplicationProperties, m.Footer}
	}
	if !reflect.DeepEqual(bare(got), bare(sent)) || !reflect.DeepEqual(got.Data, sent.Data) || got.Annotations["x-opt-shovel-name"] != "out" {
		t.Errorf("got %+v with %d data sections and %v, want %+v", bare(got), len(got.Data), got.Annotations, bare(sent))
	}
}

// pauseShovels10 pauses two shovels: one from RabbitMQ (AMQP 1.0) to Warren (AMQP 0-9-1), and one in the opposite direction.
func pauseShovels10(t *testing.T, r, w *Broker) {
	r.Declare("/", "backlog", amqp.Table{"x-queue-type": "quorum"})
	r.Declare("/", "returned", amqp.Table{"x-queue-type": "quorum"})
	l := NewLedger(t)
	total := 6 * *shovelMessages
	l.Publish(r, Route{VHost: "/", Key: "backlog"}, total)
	l.StartConsumer(r, "/", "returned", nil)
	defineShovel(t, w, "fetch", end10("src", r.URI("/"), "/queues/backlog"), shovelKeys{
		"dest-uri": "amqp://", "dest-queue": "middle", "src-delete-after": total, "max-message-rate": *shovelMessages, "src-prefetch-count": 100,
	})
	defineShovel(t, w, "return", shovelKeys{"src-uri": "amqp://", "src-queue": "middle"}, end10("dest", r.URI("/"), "/queues/returned"))
	for _, name := range []string{"fetch", "return", "fetch"} {
		l.AwaitReceived(*shovelMessages / 2)
		w.Ctl("pause_shovel", name)
		w.Ctl("resume_shovel", name)
	}
	awaitShovel(t, w, "fetch", nil)
	if c := l.CheckNoLoss(); c.Duplicates > 0 || c.Reordered > 0 || r.Ready("/", "backlog") > 0 {
		t.Errorf("%+v, and %d messages are left at the source", c, r.Ready("/", "backlog"))
	}
}

// shovelToExchange10 checks that an AMQP 1.0 shovel with on-unroutable=keep does not drop unroutable messages. If the destination exchange
// has been deleted, a shovel must keep its messages even without that setting.
func shovelToExchange10(t *testing.T, r, w *Broker) {
	create := func() { r.Do("PUT", "exchanges/%2F/target", `{"type":"fanout"}`) }
	bind := func() { r.Do("POST", "bindings/%2F/e/target/q/routed", "{}") }
	keys := end10("dest", r.URI("/"), "/exchanges/target")
	keys["src-uri"], keys["src-queue"] = "amqp://", "unrouted"
	create()
	r.Declare("/", "routed", nil)
	w.Declare("/", "unrouted", nil)
	l := NewLedger(t)
	l.StartConsumer(r, "/", "routed", nil)
	l.Publish(w, Route{VHost: "/", Key: "unrouted"}, 10)
	defineShovel(t, w, "keep", keys, shovelKeys{"on-unroutable": "keep", "src-delete-after": 10})
	awaitShovel(t, w, "keep", "flow")
	bind()
	awaitShovel(t, w, "keep", nil)

	defineShovel(t, w, "drop", keys)
	awaitShovel(t, w, "drop", "running")
	r.Do("DELETE", "exchanges/%2F/target", "")
	l.Publish(w, Route{VHost: "/", Key: "unrouted"}, 10)
	awaitShovel(t, w, "drop", "terminated")
	w.Ctl("pause_shovel", "drop") // pause the shovel, or it would drop messages as unroutable between create and bind
	create()
	bind()
	w.Ctl("resume_shovel", "drop")
	l.CheckNoLoss()
}
