package mqtt

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/internal/seqset"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/queue"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

// laggingQueues simulates queue leaders that are slow to serve a new consumer, or that have lost contact with this node.
type laggingQueues struct {
	core.Queues
	unattached atomic.Bool // new consumers are refused for now
	noCredit   atomic.Bool // new consumers are accepted, but get no deliveries
	expired    atomic.Bool // new consumers get deliveries with an expired lease
}

func (r *rig) withLaggingQueues() *laggingQueues {
	q := &laggingQueues{Queues: r.coreCfg.Queues}
	r.coreCfg.Queues = q
	return q
}

func (q *laggingQueues) Subscribe(ctx context.Context, id queue.ID, c leader.Consumer, sink core.Deliveries) (core.Subscription, error) {
	switch {
	case q.unattached.Load():
		return nil, leader.ErrUnavailable
	case q.noCredit.Load():
		c.Messages = 0
	case q.expired.Load():
		sink = expiredLeases{sink}
	}
	return q.Queues.Subscribe(ctx, id, c, sink)
}

type expiredLeases struct{ core.Deliveries }

func (e expiredLeases) Deliver(ds []leader.Delivery) {
	for i := range ds {
		ds[i].Lease = new(leader.Lease)
		ds[i].Lease.Revoke()
	}
	e.Deliveries.Deliver(ds)
}

// releaseAndDrop leaves the offline session "c" with one message that awaits PUBCOMP.
func (r *rig) releaseAndDrop() {
	r.t.Helper()
	c := r.subscriber(v5, mc.Persistent("c"), "a", 2)
	r.publish(mc.Publish(1, "a", "x", 2))
	c.expect("PUBLISH #1 a=x q2")
	c.send(mc.Ack(packet.PUBREC, 1)).expect("PUBREL #1")
	c.drop()
}

// expectNothingLeft checks that the queue and the record of session "c" are empty.
func (r *rig) expectNothingLeft() {
	r.t.Helper()
	if n, record := r.stored(mqttstate.QueueName("c")), r.record("c"); n != 0 || record.Exchanges() != nil {
		r.t.Errorf("%d messages are left, and the record is %+v", n, record)
	}
}

func TestPubcompIsRememberedIfTheQueueCannotTakeTheAcknowledgement(t *testing.T) {
	lags := map[string]func(*laggingQueues) *atomic.Bool{
		"no consumer":   func(q *laggingQueues) *atomic.Bool { return &q.unattached },
		"no redelivery": func(q *laggingQueues) *atomic.Bool { return &q.noCredit },
		"expired lease": func(q *laggingQueues) *atomic.Bool { return &q.expired },
	}
	ends := map[string]func(*rig, *client){
		"DISCONNECT": func(_ *rig, c *client) { c.send(&packet.Control{Type: packet.DISCONNECT}).expect(closed) },
		"drop":       func(_ *rig, c *client) { c.drop() },
		"takeover":   func(*rig, *client) {},
		"fenced by another node": func(r *rig, c *client) { // the cleanup can no longer write to the record
			c.expectOnly()
			must(r.state.Node("b").Apply(r.t.Context(), mqttstate.Open{Key: r.record("c").Key, Connection: "other", Expiry: 60}))
		},
	}
	for lagName, lagOf := range lags {
		for endName, end := range ends {
			t.Run(lagName+", "+endName, func(t *testing.T) {
				runWithBothStores(t, func(t *testing.T, r *rig) {
					lag := lagOf(r.withLaggingQueues())
					r.releaseAndDrop()
					lag.Store(true)
					end(r, r.open(v5, mc.Persistent("c"), "CONNACK present", "PUBREL #1").send(mc.Ack(packet.PUBCOMP, 1)))
					r.open(v5, mc.Persistent("c"), "CONNACK present").expectOnly()
					if n := r.record("c").AwaitingPubcomp(); n != 0 {
						t.Errorf("%d messages await PUBCOMP", n)
					}

					lag.Store(false)
					c := r.open(v5, mc.Persistent("c"), "CONNACK present")
					r.publish(mc.Publish(1, "a", "end", 1))
					c.expectOnly("PUBLISH #2 a=end q1")
					c.send(mc.Ack(packet.PUBACK, 2)).expectOnly()
					r.expectNothingLeft()
				})
			})
		}
	}
}

func TestPubcompIsRememberedIfTheMessageHasLeftTheQueue(t *testing.T) {
	runWithBothStores(t, func(t *testing.T, r *rig) {
		r.releaseAndDrop()
		must(r.Purge(t.Context(), r.Queue("/", mqttstate.QueueName("c")).ID))
		r.open(v5, mc.Persistent("c"), "CONNACK present", "PUBREL #1").send(mc.Ack(packet.PUBCOMP, 1)).drop()
		r.open(v5, mc.Persistent("c"), "CONNACK present").expectOnly()
	})
}

func TestScatteredCompletedMessagesAreNotDeliveredAgain(t *testing.T) {
	const messages = 2 * (seqset.MaxRanges + 2) // every other one is completed, which takes more ranges than source.finished has
	for _, reconnect := range []bool{false, true} {
		t.Run(fmt.Sprint("reconnect=", reconnect), func(t *testing.T) {
			runWithBothStores(t, func(t *testing.T, r *rig) {
				r.cfg.Prefetch = messages
				queues := r.withLaggingQueues()
				c := r.subscriber(v5, mc.Persistent("c"), "a", 2)
				var pubrecs, pubcomps []mc.Encodable
				var pubrels, resends []string
				for id := uint16(1); id < messages; id += 2 {
					r.publish(mc.Publish(1, "a", "x", 2), mc.Publish(2, "a", "y", 1))
					c.expect(fmt.Sprintf("PUBLISH #%d a=x q2", id), fmt.Sprintf("PUBLISH #%d a=y q1", id+1))
					pubrecs, pubcomps = append(pubrecs, mc.Ack(packet.PUBREC, id)), append(pubcomps, mc.Ack(packet.PUBCOMP, id))
					pubrels, resends = append(pubrels, fmt.Sprint("PUBREL #", id)), append(resends, fmt.Sprintf("PUBLISH #%d a=y q1 dup", id+1))
				}
				c.send(pubrecs...).expect(pubrels...)

				queues.unattached.Store(true)
				c = r.open(v5, mc.Persistent("c"), "CONNACK present")
				c.expect(pubrels...)
				c.send(pubcomps...)
				if reconnect {
					c = r.open(v5, mc.Persistent("c"), "CONNACK present")
				}
				time.Sleep(time.Second)
				queues.unattached.Store(false)
				c.expectOnly(resends...)
				for id := uint16(2); id <= messages; id += 2 {
					c.send(mc.Ack(packet.PUBACK, id))
				}
				r.expectNothingLeft()
			})
		})
	}
}
