package mqtt

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

// refusedHandover sets up a shared subscription with message groups and returns a member. The member's own queue has refused message 1.
func (r *rig) refusedHandover() *client {
	r.apply(topology.SetPolicy{VHost: "/", Policy: policy.Policy{Name: "p", Pattern: "share", Definition: map[string]any{"group-key": "routing-key"}}})
	refusal := make(chan error, 1)
	refusal <- confirm.ErrRefused
	close(refusal)
	r.OnPublish = func(_ context.Context, m *queue.Message) error {
		if m.Exchange != "" && m.Stamp == nil {
			return nil
		}
		return <-refusal
	}
	c := r.subscriber(v5, mc.Persistent("c"), "$share/g/t", 2)
	r.publish(mc.Publish(1, "t", "1", 2))
	synctest.Wait()
	return c
}

func TestSharedSubscriptionStaysOrderedWhenASessionQueueRejectsAMessage(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c := r.refusedHandover()
		r.publish(mc.Publish(1, "t", "2", 2))
		time.Sleep(refusedPause)
		c.expectOnly("PUBLISH #1 t=1 q2", "PUBLISH #2 t=2 q2")
	})
}

// A shared message that a session has claimed must be requeued as redelivered, because other members look for a claim only then.
func TestSharedSubscriptionMarksAMessageRedeliveredIfItsRecipientDisconnects(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.refusedHandover().drop()
		time.Sleep(2 * refusedPause)
		synctest.Wait()
		d, _, _, ok, err := r.Get(t.Context(), r.Queue("/", mqttstate.ShareQueueName("g", "t")).ID, true)
		if !ok || !d.Redelivered {
			t.Errorf("requeued: %v, redelivered: %v, error: %v", ok, d.Redelivered, err)
		}
	})
}
