package mqtt

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

func TestPendingRedeliveriesOutliveTheirSubscription(t *testing.T) {
	runWithBothStores(t, func(t *testing.T, r *rig) {
		c := r.subscriber(v5, mc.Persistent("c"), "a", 2)
		for i := 1; i <= 3; i++ {
			r.publish(mc.Publish(1, "a", fmt.Sprint(i), 2))
			c.next()
		}
		narrow := mc.Persistent("c")
		narrow.Properties = narrow.Properties.AppendNumber(packet.ReceiveMaximum, 1)
		c = r.open(v5, narrow, "CONNACK present", "PUBLISH #1 a=1 q2 dup")
		c.send(mc.Unsubscribe("a")).expect("UNSUBACK #1") // message 2 is prefetched on this node but unsent, and message 3 is still in the queue
		c.send(mc.Ack(packet.PUBREC, 1)).expect("PUBREL #1")
		c.send(mc.Ack(packet.PUBCOMP, 1)).expect("PUBLISH #2 a=2 q2 dup")

		c = r.open(v5, mc.Persistent("c"), "CONNACK present", "PUBLISH #2 a=2 q2 dup", "PUBLISH #3 a=3 q2 dup")
		c.send(mc.Ack(packet.PUBREC, 2), mc.Ack(packet.PUBREC, 3)).expect("PUBREL #2", "PUBREL #3")
		c.send(mc.Ack(packet.PUBCOMP, 2), mc.Ack(packet.PUBCOMP, 3)).expectOnly()
		if record := r.record("c"); len(record.Pinned)+len(record.Released) != 0 {
			t.Errorf("the record is %+v", record)
		}
	})
}

func TestOfflineQoS0MessagesSurviveALeaderChange(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.subscriber(v5, mc.Persistent("c"), "a", 0).send(&packet.Control{Type: packet.DISCONNECT})
		synctest.Wait()
		r.publish(mc.Publish(1, "a", "x", 1))
		r.FlagRedelivered("/", mqttstate.QueueName("c"))
		r.open(v5, mc.Persistent("c"), "CONNACK present", "PUBLISH a=x q0")
	})
}

func TestNeitherSessionTakeoverNorTopicMismatchCountsAsAFailedDelivery(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c, name := r.subscriber(v5, mc.Persistent("c"), "a/b", 1), mqttstate.QueueName("c")
		r.publish(mc.Publish(1, "a.b", "matches only the binding", 1))
		r.publish(mc.Publish(1, "a/b", "x", 1))
		c.next()
		r.open(v5, mc.Persistent("c"), "CONNACK present", "PUBLISH #2 a/b=x q1 dup").send(&packet.Control{Type: packet.DISCONNECT})
		synctest.Wait()
		if failed, skipped := r.Failures("/", name), r.Skipped("/", name); failed != 1 || skipped != 1 {
			t.Errorf("%d failed and %d skipped, want 1 for the DISCONNECT and 1", failed, skipped)
		}
	})
}

func TestOversizedQoS0DeliveriesAreCountedAsUnsent(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.coreCfg.Stats = new(stats.Node)
		p, large := mc.Clean("c"), strings.Repeat("x", 200)
		p.Properties = p.Properties.AppendNumber(packet.MaximumPacketSize, 100)
		r.publish(retained(mc.Publish(1, "a", large, 1)))
		c := r.subscriber(v5, p, "a", 0)
		r.publish(mc.Publish(1, "a", large, 1))
		c.expectOnly()
		if n := r.coreCfg.Stats.Unsent[stats.UnsentTooLarge].Load(); n != 2 {
			t.Errorf("%d messages were counted as unsent, want 2", n)
		}
	})
}

func TestSessionTakeoverDuringSharedSubscribeLeavesNoOrphanedQueue(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.OnApply = func(ctx context.Context, c topology.Command) (err error) {
			if _, ok := c.(topology.DeclareQueue); ok {
				_, err = r.state.Node("b").Apply(ctx, mqttstate.Remove{Key: mqttstate.Key{VHost: "/", ClientID: "c"}})
			}
			return err
		}
		r.connect(v5, mc.Clean("c")).send(mc.Subscribe("$share/g/a", 1))
		synctest.Wait()
		if r.Queue("/", mqttstate.ShareQueueName("g", "a")) != nil {
			t.Errorf("a queue without members is left, with the bindings %v", r.bindings())
		}
	})
}

func TestRetainedMessagesAreNotEnqueuedDuringAnAlarm(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.coreCfg.Alarms = make(alarm)
		must(r.cluster.Store.Apply(t.Context(), mqttstate.Retain{VHost: "/", Message: mqttstate.Message{Topic: "a", QoS: 2, Payload: []byte("x")}}))
		r.subscriber(v3, mc.Persistent("c"), "a", 2).expectOnly("PUBLISH #49153 a=x q1 retain")
		if n := r.stored(mqttstate.QueueName("c")); n != 0 {
			t.Errorf("the queue has %d messages", n)
		}
	})
}

// slowStore delays each lookup of retained messages by one second, to simulate searching many topics.
type slowStore struct {
	mqttstate.Store
	lookups atomic.Int64
}

func (s *slowStore) Sync(context.Context) error {
	s.lookups.Add(1)
	time.Sleep(time.Second)
	return nil
}

func TestClosingAConnectionEndsItsSearchOfRetainedMessages(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		store := &slowStore{Store: r.cluster.Store}
		r.cluster.Store = store
		filters := slices.Repeat([]packet.Filter{{Filter: "+/none"}}, 50)
		r.connect(v5, mc.Clean("c")).send(&packet.Subscribe{Type: packet.SUBSCRIBE, ID: 1, Filters: filters})
		r.stop()
		if store.lookups.Load() >= int64(len(filters)) {
			t.Error("all filters were looked up")
		}
	})
}
