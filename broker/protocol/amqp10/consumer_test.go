package amqp10_test

import (
	"context"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire10"
)

func sourceAt(address string) *wire10.Source { return &wire10.Source{Address: wire10.Some(address)} }

// fillQueue declares the quorum queue "q" and adds one message for each word in bodies.
func (r *rig) fillQueue(bodies string) {
	must(r.Apply(r.t.Context(), topology.DeclareQueue{Queue: topology.Queue{
		VHost: "/", Name: "q", Durable: true, Arguments: topology.Arguments{"x-queue-type": "quorum"},
	}}))
	for body := range strings.FieldsSeq(bodies) {
		r.Put("/", "q", body)
	}
}

// attachConsumer opens a connection and attaches handle 0 to the queue "q". It returns the client and the server's attach frame.
func (r *rig) attachConsumer(changes ...func(*wire10.Attach)) (*amqp10test.Client, *wire10.Attach) {
	r.t.Helper()
	c := r.connect()
	a := &wire10.Attach{Name: "link", Role: wire10.Receiver, SenderSettleMode: wire10.SenderMixed, Source: sourceAt("/queues/q")}
	for _, change := range changes {
		change(a)
	}
	c.Send(0, a)
	return c, amqp10test.Expect[*wire10.Attach](c)
}

func presettledLink(a *wire10.Attach) { a.SenderSettleMode = wire10.SenderSettled }

// expectQueue checks the ready and unacknowledged message counts of the queue "q".
func (r *rig) expectQueue(ready uint64, unacked int) {
	r.t.Helper()
	if gotReady, gotUnacked := r.ready("q"), r.Held("/", "q"); gotReady != ready || gotUnacked != unacked {
		r.t.Fatalf("%d ready and %d unacknowledged messages, want %d and %d", gotReady, gotUnacked, ready, unacked)
	}
}

func expectCondition(t *testing.T, e *wire10.Error, want wire10.Symbol) {
	t.Helper()
	if e == nil || e.Condition != want {
		t.Fatalf("got error %v, want %s", e, want)
	}
}

// spyQueues records the last subscription, and can delay deliveries as a network would.
type spyQueues struct {
	core.Queues
	core.Deliveries
	consumer leader.Consumer
	lease    *leader.Lease

	mu      sync.Mutex
	resumed chan struct{}
}

func (r *rig) spyOnQueues() *spyQueues {
	q := &spyQueues{Queues: r.coreCfg.Queues}
	r.coreCfg.Queues = q
	return q
}

func (q *spyQueues) Subscribe(ctx context.Context, id queue.ID, c leader.Consumer, sink core.Deliveries) (core.Subscription, error) {
	q.consumer, q.Deliveries = c, sink
	return q.Queues.Subscribe(ctx, id, c, q)
}

// pause holds back deliveries and all subsequent events until resume is called.
func (q *spyQueues) pause() (resume func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.resumed = make(chan struct{})
	return func() { synctest.Wait(); close(q.resumed) }
}

func (q *spyQueues) Deliver(ds []leader.Delivery) {
	q.mu.Lock()
	resumed := q.resumed
	q.mu.Unlock()
	if resumed != nil {
		<-resumed
	}
	for i := range ds {
		ds[i].Lease = q.lease
	}
	q.Deliveries.Deliver(ds)
}

func TestLinkCreditIsComputedFromTheDeliveryCountInTheFlowFrame(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.fillQueue("a b c d e f")
		c, reply := r.attachConsumer()
		if reply.SenderSettleMode != wire10.SenderUnsettled || reply.Source.DefaultOutcome != (wire10.Released{}) || len(reply.Source.Outcomes) != 4 {
			t.Errorf("attach %+v with source %+v", reply, reply.Source)
		}
		c.ExpectNothing()
		c.Credit(0, 0, 2)
		if d := c.ExpectBodies("a b"); d.Settled || !d.Header.FirstAcquirer {
			t.Errorf("transfer %+v with header %+v", d.Transfer, d.Header)
		}
		c.Settle(0, 1, wire10.Accepted{}) // settling does not restore link credit
		c.Credit(0, 0, 2)                 // use a stale delivery count, as if the transfers had not arrived yet
		c.ExpectNothing()
		c.Credit(0, 1, 2)
		c.ExpectBodies("c")
		c.ExpectNothing()
		r.expectQueue(3, 1)
		c.Credit(0, 3, math.MaxUint32)
		c.ExpectBodies("d e f")
	})
}

func TestConsumerDrainAndEcho(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.fillQueue("a b c")
		c, _ := r.attachConsumer()
		echo := c.LinkFlow(0, 0, 1)
		echo.Echo = true
		c.Send(0, echo)
		c.ExpectBodies("a")
		if f := amqp10test.Expect[*wire10.Flow](c); f.Drain || f.DeliveryCount.Value != 1 || f.LinkCredit.Value != 0 || f.Available.Value != 2 {
			t.Errorf("echo: %+v", f)
		}
		c.Drain(0, 1, 1)
		c.ExpectBodies("b")
		c.ExpectDrained(2, 1)
		c.Drain(0, 2, math.MaxUint32-2) // advances the delivery count to MaxUint32, just before it wraps around
		c.ExpectBodies("c")
		c.ExpectDrained(math.MaxUint32, 0)
		r.fillQueue("d e f")
		c.ExpectNothing()
		c.Credit(0, math.MaxUint32, 1)
		c.ExpectBodies("d")
		c.Drain(0, math.MaxUint32, 2)
		c.ExpectBodies("e")
		c.ExpectDrained(1, 1)
	})
}

func TestDrainResponseWaitsBehindTransfers(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.fillQueue("a b c")
		c, _ := r.attachConsumer()
		f := c.LinkFlow(0, 0, 10)
		f.Drain, f.IncomingWindow = true, 1
		c.Send(0, f)
		c.ExpectBodies("a")
		c.ExpectNothing()
		c.Send(0, c.Flow())
		c.ExpectBodies("b c")
		c.ExpectDrained(10, 0)
	})
}

func TestNewFlowSupersedesAPendingDrain(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		q := r.spyOnQueues()
		r.fillQueue("a")
		c, _ := r.attachConsumer()
		resume := q.pause()
		c.Drain(0, 0, 5)
		c.Credit(0, 0, 2)
		resume()
		c.ExpectBodies("a")
		r.fillQueue("b c")
		c.ExpectBodies("b")
		c.ExpectNothing()
		r.expectQueue(1, 2)
	})
}

func TestLoweringCreditRequeuesUnsentMessagesWithoutRedeliveredFlag(t *testing.T) {
	for _, mode := range []wire10.SenderSettleMode{wire10.SenderUnsettled, wire10.SenderSettled} {
		for _, waiting := range []string{"in flight from the leader", "behind the session window"} {
			run(t, func(t *testing.T, r *rig) {
				q := r.spyOnQueues()
				r.fillQueue("a b c d")
				c, _ := r.attachConsumer(func(a *wire10.Attach) { a.SenderSettleMode = mode })
				f, resume := c.LinkFlow(0, 0, 3), func() {}
				if waiting == "in flight from the leader" {
					resume = q.pause()
				} else {
					f.IncomingWindow = 0
				}
				c.Send(0, f)
				synctest.Wait()
				f.LinkCredit.Value = 1
				c.Send(0, f)
				c.Send(0, c.Flow())
				resume()
				c.ExpectBodies("a")
				c.ExpectNothing()
				if n := r.ready("q"); n != 3 {
					t.Fatalf("mode %d, %s: %d ready messages, want 3", mode, waiting, n)
				}
				c.Drain(0, 1, 5)
				if d := c.ExpectBodies("b"); !d.Header.FirstAcquirer {
					t.Errorf("mode %d, %s: a message that was never sent counts as redelivered", mode, waiting)
				}
				c.ExpectBodies("c d")
				c.ExpectDrained(6, 0)
			})
		}
	}
}

func TestPresettledMessagesAreRemovedOnlyWhenSent(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.fillQueue("a b c")
		c, reply := r.attachConsumer(presettledLink)
		f := c.LinkFlow(0, 0, 3)
		f.IncomingWindow = 1
		c.Send(0, f)
		if d := c.ExpectBodies("a"); !d.Settled || reply.SenderSettleMode != wire10.SenderSettled {
			t.Errorf("transfer %+v after attach %+v", d.Transfer, reply)
		}
		c.Conn.Close()
		r.expectQueue(2, 0)
		c, _ = r.attachConsumer(presettledLink)
		c.Credit(0, 0, 3)
		if d := c.ExpectBodies("b c"); !d.Header.FirstAcquirer {
			t.Error("a message that was never sent counts as redelivered")
		}
		r.expectQueue(0, 0)

		c.Credit(0, 2, 0)
		synctest.Wait()
		r.fillQueue("d e")
		f = c.LinkFlow(0, 2, 2)
		f.IncomingWindow = 1
		c.Send(0, f)
		c.ExpectBodies("d")
		c.Credit(0, 3, 0)
		r.expectQueue(1, 0)
	})
}

// deliveryTracer is a firehose that counts the deliveries from queue q.
type deliveryTracer struct{ delivered atomic.Int32 }

func (*deliveryTracer) Wants(string) bool                                      { return true }
func (*deliveryTracer) Published(*core.Info, uint16, *queue.Message, []string) {}
func (f *deliveryTracer) Delivered(_ *core.Info, _ uint16, _ *queue.Message, queue string, _ bool) {
	if queue == "q" {
		f.delivered.Add(1)
	}
}

func TestDeliveriesAreCountedAndTraced(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		tracer := new(deliveryTracer)
		r.coreCfg.Stats, r.coreCfg.Firehose = new(stats.Node), tracer
		r.fillQueue("a b")
		c, _ := r.attachConsumer()
		c.Credit(0, 0, 2)
		c.ExpectBodies("a b")
		c.Settle(0, 0, wire10.Accepted{})
		c.Close()
		c, _ = r.attachConsumer(presettledLink)
		c.Credit(0, 0, 2)
		c.ExpectBodies("b")
		synctest.Wait()
		want := stats.Tally{stats.Deliver: 2, stats.Ack: 1, stats.DeliverNoAck: 1, stats.Redeliver: 1}
		if got := r.coreCfg.Stats.ForProtocol("amqp10").Messages(stats.Quorum).Read(); got != want || tracer.delivered.Load() != 3 {
			t.Errorf("counters %v, want %v; %d deliveries traced, want 3", got, want, tracer.delivered.Load())
		}
		if list := r.broker.Consumers(); len(list) != 1 || list[0].Tag != "link" || !list[0].NoAck {
			t.Errorf("listed consumers: %+v", list)
		}
	})
}

func TestConsumerOutcomes(t *testing.T) {
	failed := wire10.Modified{DeliveryFailed: true}
	for name, test := range map[string]struct {
		state, byDefault wire10.DeliveryState
		removed          bool
		count            uint32
	}{
		"accepted":              {state: wire10.Accepted{}, removed: true},
		"rejected":              {state: wire10.Rejected{}, removed: true},
		"released":              {state: wire10.Released{}, byDefault: wire10.Accepted{}},
		"modified":              {state: wire10.Modified{}},
		"failed":                {state: failed, count: 1},
		"undeliverable":         {state: wire10.Modified{UndeliverableHere: true}, removed: true},
		"no outcome":            {},
		"accepted by default":   {byDefault: wire10.Accepted{}, removed: true},
		"failed by default":     {byDefault: failed, count: 1},
		"received, and settled": {state: wire10.Received{}, byDefault: failed, count: 1},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, r *rig) {
				r.declare("q")
				r.Put("/", "q", "a")
				c, _ := r.attachConsumer(func(a *wire10.Attach) { a.Source.DefaultOutcome = test.byDefault })
				c.Credit(0, 0, 2)
				c.ExpectBodies("a")
				c.Settle(0, 0, test.state)
				if test.removed {
					r.expectQueue(0, 0)
				} else if h := c.ExpectBodies("a").Header; h.FirstAcquirer || h.DeliveryCount != test.count {
					t.Errorf("redelivered with header %+v, want delivery-count %d", h, test.count)
				}
			})
		})
	}
}

func TestModifiedOutcomeAddsAnnotationsAndDelaysRedelivery(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.fillQueue("a")
		c, _ := r.attachConsumer()
		c.Credit(0, 0, 3)
		c.ExpectBodies("a")
		due := time.Now().Add(5 * time.Second)
		c.Send(0, &wire10.Disposition{Role: wire10.Receiver, State: wire10.Modified{MessageAnnotations: wire10.Map{
			{Key: wire10.Symbol("x-opt-reason"), Value: "busy"}, {Key: wire10.Symbol("x-opt-delivery-time"), Value: wire10.Timestamp(due.UnixMilli())},
		}}})
		if d := amqp10test.Expect[*wire10.Disposition](c); !d.Settled {
			t.Errorf("response to an unsettled disposition: %+v", d)
		}
		value, _ := c.ExpectBodies("a").Annotations.Lookup("x-opt-reason")
		if text, _ := value.Text(); string(text) != "busy" || time.Now().Before(due) {
			t.Errorf("redelivered %v early with annotation %q", time.Until(due), text)
		}
		c.Settle(1, 1, wire10.Modified{UndeliverableHere: true, MessageAnnotations: wire10.Map{{Key: wire10.Symbol("reserved"), Value: true}}})
		expectCondition(t, amqp10test.Expect[*wire10.Detach](c).Error, wire10.InvalidField)
		r.expectQueue(1, 0)
	})
}

func TestUnsettledMessagesAreRequeuedWhenTheLinkEnds(t *testing.T) {
	detach := func(c *amqp10test.Client) { c.Send(0, &wire10.Detach{Closed: true}) }
	for name, test := range map[string]struct {
		end       func(*amqp10test.Client)
		byDefault wire10.DeliveryState
		count     uint32
	}{
		"detach":                      {end: detach},
		"detach, accepted by default": {end: detach, byDefault: wire10.Accepted{}},
		"detach, failed by default":   {end: detach, byDefault: wire10.Modified{DeliveryFailed: true}, count: 1},
		"end":                         {end: func(c *amqp10test.Client) { c.Send(0, &wire10.End{}) }},
		"close":                       {end: (*amqp10test.Client).Close},
		"connection loss":             {end: func(c *amqp10test.Client) { c.Conn.Close() }, count: 1},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, r *rig) {
				r.fillQueue("a b")
				c, _ := r.attachConsumer(func(a *wire10.Attach) { a.Source.DefaultOutcome = test.byDefault })
				c.Credit(0, 0, 5)
				c.ExpectBodies("a b")
				c.Settle(0, 0, wire10.Accepted{})
				test.end(c)
				r.expectQueue(1, 0)
				c, _ = r.attachConsumer()
				c.Credit(0, 0, 5)
				if h := c.ExpectBodies("b").Header; h.FirstAcquirer || h.DeliveryCount != test.count {
					t.Errorf("redelivered with header %+v, want delivery-count %d", h, test.count)
				}
			})
		})
	}
}

func TestDeletedQueueDetachesItsConsumer(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.fillQueue("")
		c, _ := r.attachConsumer()
		must(r.Delete(t.Context(), *r.Queue("/", "q"), false, false, ""))
		expectCondition(t, amqp10test.Expect[*wire10.Detach](c).Error, wire10.ResourceDeleted)
		c.Close()
	})
}

func TestRevokingReadPermissionEndsTheConsumingSession(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.fillQueue("a")
		c, _ := r.attachConsumer()
		c.Credit(0, 0, 5)
		c.ExpectBodies("a")
		r.Allow(".*", ".*", "other")
		r.broker.Revise("guest")
		expectCondition(t, amqp10test.Expect[*wire10.End](c).Error, wire10.UnauthorizedAccess)
		r.expectQueue(1, 0)
	})
}

func TestConsumerTimeoutReleasesDeliveriesAndKeepsTheLink(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.fillQueue("a b")
		c, _ := r.attachConsumer(func(a *wire10.Attach) {
			a.Properties = wire10.Map{{Key: wire10.Symbol("rabbitmq:consumer-timeout"), Value: uint32(5000)}}
		})
		for _, first := range []uint32{0, 3} {
			began := time.Now()
			c.Credit(0, first, 2)
			c.ExpectBodies("a b")
			d := amqp10test.Expect[*wire10.Disposition](c)
			if d.First != first || d.Last.Value != first+1 || !d.Settled || d.State != (wire10.Released{}) || time.Since(began) != 5*time.Second {
				t.Fatalf("got %+v after %v", d, time.Since(began))
			}
			c.Settle(first, first+1, wire10.Accepted{}) // ignored, because the timeout has already requeued the messages
			r.expectQueue(2, 0)
			c.Credit(0, first+2, 1)
			c.ExpectBodies("a")
			c.Settle(first+2, first+2, wire10.Released{}) // settling in time resets the count of consecutive timeouts
			r.expectQueue(2, 0)
		}
		f := c.LinkFlow(0, 6, 2)
		f.IncomingWindow = 0
		c.Send(0, f)
		expectCondition(t, amqp10test.Expect[*wire10.Detach](c).Error, wire10.PreconditionFailed)
		r.expectQueue(2, 0)
	})
}

func TestMessageStaysQueuedIfItIsTooLargeForTheReceiver(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.fillQueue("a " + strings.Repeat("x", 300) + " c")
		c, _ := r.attachConsumer(presettledLink, func(a *wire10.Attach) { a.MaxMessageSize = 200 })
		c.Credit(0, 0, 5)
		c.ExpectBodies("a")
		expectCondition(t, amqp10test.Expect[*wire10.End](c).Error, wire10.MessageSizeExceeded)
		r.expectQueue(2, 0)
	})
}

func TestDeliveryAfterLeaseExpiryIsNotMarkedFirstAcquirer(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		q := r.spyOnQueues()
		q.lease = new(leader.Lease)
		q.lease.Extend(time.Now())
		r.fillQueue("a b")
		c, _ := r.attachConsumer()
		f := c.LinkFlow(0, 0, 2)
		f.IncomingWindow = 1
		c.Send(0, f)
		early := c.ExpectBodies("a")
		time.Sleep(leader.LeaseDuration)
		c.Send(0, c.Flow())
		if late := c.ExpectBodies("b"); !early.Header.FirstAcquirer || late.Header.FirstAcquirer {
			t.Errorf("header %+v within the lease, and %+v after it", early.Header, late.Header)
		}
	})
}
