package mqtt

import (
	"testing"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/internal/xdeath"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/queue"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

// store puts a persistent message into a queue. It has the mark of an operator's move to the queue movedTo.
func (r *rig) store(t *testing.T, name, movedTo, exchange, key string) {
	t.Helper()
	m := &queue.Message{Exchange: exchange, RoutingKey: key, Properties: []byte{0x10, 0, 2}, Body: []byte("x")}
	xdeath.MarkMovedTo(m, movedTo)
	if err := r.Publish(t.Context(), []queue.ID{r.Queue("/", name).ID}, m, confirm.Receipt{}); err != nil {
		t.Fatal(err)
	}
}

func TestASessionDeliversAReplayedMessageWhateverItsSubscriptions(t *testing.T) {
	name := mqttstate.QueueName("c")
	for change, c := range map[string]struct {
		request mc.Encodable
		want    string
	}{
		"unchanged":    {mc.Subscribe("a", 1), "PUBLISH #1 a=x q1"},
		"unsubscribed": {mc.Unsubscribe("a"), "PUBLISH #1 a=x q1"},
		"downgraded":   {mc.Subscribe("a", 0), "PUBLISH a=x q0"},
	} {
		for _, exchange := range []string{"amq.topic", "dlx"} {
			t.Run(change+"/"+exchange, func(t *testing.T) {
				run(t, func(t *testing.T, r *rig) {
					client := r.subscriber(v3, mc.Persistent("c"), "a", 1)
					client.send(c.request).next()
					r.store(t, name, name, exchange, "a")
					client.expectOnly(c.want)
				})
				run(t, func(t *testing.T, r *rig) {
					client := r.subscriber(v3, mc.Persistent("c"), "a", 1)
					client.send(c.request).next()
					client.drop()
					r.store(t, name, name, exchange, "a")
					r.open(v3, mc.Persistent("c"), "CONNACK present").expectOnly(c.want)
				})
			})
		}
	}
}

// A clean session gets the messages of a QoS 0 subscription from the node's feed, which has no copy of a replayed message.
func TestAReplayedMessageReachesAQoS0Subscription(t *testing.T) {
	for _, exchange := range []string{"amq.topic", "dlx"} {
		run(t, func(t *testing.T, r *rig) {
			client, name := r.subscriber(v3, mc.Clean("c"), "other", 1), mqttstate.QueueName("c")
			client.subscribe("a", 0)
			r.store(t, name, "another queue", exchange, "a")
			r.store(t, name, name, exchange, "a")
			client.expectOnly("PUBLISH a=x q0")
		})
	}
}

func TestOnlyAMoveToItsOwnQueueOverridesAFilter(t *testing.T) {
	for filter, c := range map[string]struct{ queue, want string }{
		"t":          {mqttstate.QueueName("c"), "PUBLISH #2 moved=x q1"},
		"$share/g/t": {mqttstate.ShareQueueName("g", "t"), "PUBLISH #49153 moved=x q1"},
	} {
		run(t, func(t *testing.T, r *rig) {
			client := r.subscriber(v3, mc.Persistent("c"), filter, 1)
			r.store(t, c.queue, "another queue", "amq.topic", "routed")
			r.store(t, c.queue, c.queue, "amq.topic", "moved")
			client.expectOnly(c.want)
		})
	}
}

// A client must not get a forged $SYS value. A rejection dead-letters the message again.
func TestAReplayedMessageWithASysTopicIsRejected(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		client, name := r.subscriber(v3, mc.Persistent("c"), "a", 1), mqttstate.QueueName("c")
		r.store(t, name, name, "amq.topic", "$SYS.a")
		client.expectOnly()
		if skipped, held := r.Skipped("/", name), r.Held("/", name); skipped+held != 0 {
			t.Errorf("%d messages were skipped, and %d are unacknowledged", skipped, held)
		}
	})
}
