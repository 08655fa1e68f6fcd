package amqp10_test

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire10"
)

// expectOutcome returns the state of the next disposition, ignoring flow frames. The disposition must settle exactly the given delivery.
func expectOutcome[S wire10.DeliveryState](t *testing.T, c *amqp10test.Client, id uint32) S {
	t.Helper()
	for {
		f := c.Next()
		if _, ok := f.Body.(*wire10.Flow); ok {
			continue
		}
		if d, ok := f.Body.(*wire10.Disposition); ok && d.Settled && d.First == id && d.Last.Or(id) == id {
			if state, ok := d.State.(S); ok {
				return state
			}
		}
		t.Fatalf("got %v, want %T for delivery %d", f, *new(S), id)
	}
}

func addressedMessage(to, subject string) []byte {
	var p wire10.Properties
	if to != "" {
		p.To = wire10.AppendString(nil, to)
	}
	p.Subject = wire10.AppendString(nil, subject)
	return append(p.Append(nil), amqp10test.Data("x")...)
}

func publishPresettled(c *amqp10test.Client, handle uint32, message []byte) {
	t := c.Transfer(handle)
	t.Settled = true
	c.Send(c.Channel, t, message)
}

func TestEveryTargetAddressReachesItsQueue(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.declare("a/b")
		for _, x := range [][2]string{{"amq.direct", "a/b"}, {"amq.topic", "a/b"}, {"amq.fanout", ""}} {
			must(r.Apply(t.Context(), topology.Bind{Binding: topology.Binding{VHost: "/", Source: x[0], Destination: "a/b", RoutingKey: x[1]}}))
		}
		c := r.connect()
		for i, target := range []string{
			"/queues/a%2Fb", "/exchanges/amq.direct/a%2Fb", "/exchanges/amq.fanout", "", "/exchange/amq.direct/a%2Fb",
			"/exchange/amq.direct", "/topic/a%2Fb", "/amq/queue/a%2Fb", "/queue/a%2Fb", "a%2Fb", "/queue",
		} {
			c.AttachSender(uint32(i), target)
			expectOutcome[wire10.Accepted](t, c, c.Publish(uint32(i), addressedMessage("/queues/a%2Fb", "a/b")))
			if n := r.ready("a/b"); n != uint64(i+1) {
				t.Fatalf("%d messages after %q", n, target)
			}
		}
		c.AttachSender(20, "new")
		if r.Queue("/", "new") == nil {
			t.Error("a plain name has not declared its queue")
		}
	})
}

func TestVersion1AddressesCanBeForbidden(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.cfg.ForbidAddressV1 = true
		c := r.connect()
		c.Send(0, amqp10test.SenderAttach(0, "q"))
		if a, d := amqp10test.Expect[*wire10.Attach](c), amqp10test.Expect[*wire10.Detach](c); a.Target != nil || d.Error.Condition != wire10.InvalidField {
			t.Errorf("%+v, %v", a, d.Error)
		}
	})
}

func TestAnonymousRelayRejectsMessagesIndividually(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c := r.connect()
		c.AttachSender(0, "")
		for to, want := range map[string]wire10.Symbol{"": wire10.PreconditionFailed, "q": wire10.PreconditionFailed, "/exchanges/absent": wire10.NotFound} {
			if e := expectOutcome[wire10.Rejected](t, c, c.Publish(0, addressedMessage(to, ""))).Error; e.Condition != want {
				t.Errorf("%q: %v", to, e)
			}
		}
		expectOutcome[wire10.Released](t, c, c.Publish(0, addressedMessage("/queues/absent", "")))
		publishPresettled(c, 0, addressedMessage("/exchanges/absent", ""))
		if e := amqp10test.Expect[*wire10.Detach](c).Error; e.Condition != wire10.NotFound {
			t.Error(e)
		}
	})
}

func TestOutcomesAreSentAfterConfirmsAndBeforeSessionEnd(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.declare("q")
		r.HoldConfirms()
		c := r.connect()
		c.AttachSender(0, "/queues/q")
		for range 3 {
			c.Publish(0, amqp10test.Data("x"))
		}
		c.Send(0, &wire10.End{})
		c.ExpectNothing()
		c.Begin(1) // the server still reads from the connection
		for tag, err := range map[uint64]error{1: confirm.ErrRefused, 3: errors.New("no leader")} {
			r.ReleaseConfirms(err, tag)
			info := expectOutcome[wire10.Rejected](t, c, uint32(tag-1)).Error.Info
			name, _ := info.Get("queue")
			if reason, _ := info.Get("reason"); name != "q" || (reason == wire10.Symbol("maxlen")) != (tag == 1) {
				t.Errorf("%v: %v", err, info)
			}
		}
		r.ReleaseConfirms(nil, 2)
		expectOutcome[wire10.Accepted](t, c, 1)
		amqp10test.Expect[*wire10.End](c)
	})
}

func TestCreditIsRenewedOnlyWhileConfirmsArrive(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.cfg.LinkCredit = 2
		r.declare("q")
		r.HoldConfirms()
		c := r.connect()
		c.AttachSender(0, "/queues/q")
		c.Publish(0, amqp10test.Data("x"))
		amqp10test.Expect[*wire10.Flow](c)
		c.Publish(0, amqp10test.Data("x"))
		c.Publish(0, amqp10test.Data("x"))
		c.ExpectNothing()
		c.Publish(0, amqp10test.Data("x"))
		if e := amqp10test.Expect[*wire10.Detach](c).Error; e.Condition != wire10.TransferLimitExceeded || r.ready("q") != 3 {
			t.Error(e, r.ready("q"))
		}
	})
}

func TestPartialDeliveriesInterleaveAndCanBeAborted(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.declare("q")
		c := r.connect()
		c.AttachSender(0, "/queues/q")
		c.AttachSender(1, "/queues/q")
		message, first, second := amqp10test.Data("hello"), c.Transfer(0), c.Transfer(1)
		first.More, second.More = true, true
		c.Send(0, first, message[:4])
		c.Send(0, second, message)
		c.Send(0, &wire10.Transfer{Handle: 1, Aborted: true, More: true})
		c.Send(0, &wire10.Transfer{Handle: 0}, message[4:])
		expectOutcome[wire10.Accepted](t, c, 0)
		expectOutcome[wire10.Accepted](t, c, c.Publish(1, message))
		if n := r.ready("q"); n != 2 {
			t.Errorf("%d messages", n)
		}
	})
}

func TestADeletedQueueDetachesItsPublisher(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.declare("q")
		c := r.connect()
		c.AttachSender(0, "/queues/q")
		must(r.Delete(t.Context(), *r.Queue("/", "q"), false, false, ""))
		expectOutcome[wire10.Released](t, c, c.Publish(0, amqp10test.Data("x")))
		if e := amqp10test.Expect[*wire10.Detach](c).Error; e.Condition != wire10.ResourceDeleted {
			t.Error(e)
		}
	})
}

func TestAnIdlePublisherIsDetachedWhenItsQueueIsDeleted(t *testing.T) {
	for _, kind := range []topology.ChangeKind{topology.QueueRemoved, topology.Reset} {
		run(t, func(t *testing.T, r *rig) {
			r.declare("q", "other")
			c := r.connect()
			for handle, target := range []string{"/queues/q", "/queues/other"} {
				c.AttachSender(uint32(handle), target)
				expectOutcome[wire10.Accepted](t, c, c.Publish(uint32(handle), amqp10test.Data("x")))
			}
			c.AttachSender(2, "/queues/q") // this link has not published yet, so it can use the re-created queue
			synctest.Wait()
			old := r.Queue("/", "q")
			must(r.Delete(t.Context(), *old, false, false, ""))
			r.declare("q")
			r.server.DefinitionsChanged([]topology.Change{{Kind: kind, VHost: "/", Queue: old}})
			if d := amqp10test.Expect[*wire10.Detach](c); d.Handle != 0 || d.Error.Condition != wire10.ResourceDeleted {
				t.Errorf("%+v", d)
			}
			for _, handle := range []uint32{1, 2} {
				expectOutcome[wire10.Accepted](t, c, c.Publish(handle, amqp10test.Data("x")))
			}
		})
	}
}

// queueAlarm blocks one queue until clear is called.
type queueAlarm struct {
	queue   queue.ID
	cleared chan struct{}
}

func (a *queueAlarm) Blocked(to []queue.ID) (string, <-chan struct{}, bool) {
	select {
	case <-a.cleared:
		return "", nil, false
	default:
		return "low on disk", a.cleared, slices.Contains(to, a.queue)
	}
}

// connectDuringAlarm returns a client with two links. Link 0 publishes to the blocked queue "slow", and link 1 publishes to the queue
// "fast".
func (r *rig) connectDuringAlarm() (c *amqp10test.Client, clear func()) {
	r.declare("slow", "fast")
	alarm := &queueAlarm{r.Queue("/", "slow").ID, make(chan struct{})}
	r.coreCfg.Alarms = alarm
	c = r.connect()
	c.AttachSender(0, "/queues/slow")
	c.AttachSender(1, "/queues/fast")
	return c, sync.OnceFunc(func() { close(alarm.cleared) })
}

func TestAlarmBlocksOnlyLinksToAffectedQueues(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.cfg.LinkCredit = 8
		c, clear := r.connectDuringAlarm()
		for range 7 {
			publishPresettled(c, 0, amqp10test.Data("x"))
		}
		last := c.Publish(0, amqp10test.Data("x"))
		c.ExpectNothing()
		expectOutcome[wire10.Accepted](t, c, c.Publish(1, amqp10test.Data("x")))
		if n := r.ready("slow"); n != 0 {
			t.Fatalf("%d messages were published during the alarm", n)
		}
		r.HoldConfirms()
		clear()
		if f := amqp10test.Expect[*wire10.Flow](c); f.LinkCredit.Value != 8 || f.DeliveryCount.Value != 8 || r.ready("slow") != 8 {
			t.Errorf("%+v with %d messages", f, r.ready("slow"))
		}
		r.ReleaseConfirms(nil, 2)
		expectOutcome[wire10.Accepted](t, c, last)
	})
}

func TestSessionWindowClosesWhenTooManyBytesAreBuffered(t *testing.T) {
	for _, violate := range []bool{false, true} {
		run(t, func(t *testing.T, r *rig) {
			r.coreCfg.MaxMessageBytes = 32 << 10
			c, clear := r.connectDuringAlarm()
			for range 400 {
				publishPresettled(c, 0, amqp10test.Data("x"))
			}
			c.ExpectNothing()
			if violate {
				c.Publish(1, amqp10test.Data("x"))
				if e := amqp10test.Expect[*wire10.End](c).Error; e.Condition != wire10.WindowViolation {
					t.Error(e)
				}
				return
			}
			clear()
			if f := amqp10test.Expect[*wire10.Flow](c); f.IncomingWindow != 400 || r.ready("slow") != 400 {
				t.Errorf("%+v with %d messages", f, r.ready("slow"))
			}
		})
	}
}

func TestReadingPausesWhenBlockedLinksBufferTooManyBytes(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.coreCfg.MaxMessageBytes = 1000
		c, clear := r.connectDuringAlarm()
		for range 5 {
			publishPresettled(c, 0, amqp10test.Data(string(make([]byte, 900))))
		}
		id := c.Publish(1, amqp10test.Data("x"))
		c.ExpectNothing()
		clear()
		expectOutcome[wire10.Accepted](t, c, id)
		if r.ready("slow") != 5 {
			t.Errorf("%d messages", r.ready("slow"))
		}
	})
}

func TestBlockedMessagesArePublishedOnCloseOnlyIfPresettled(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c, clear := r.connectDuringAlarm()
		id := c.Publish(0, amqp10test.Data("x"))
		c.Send(0, &wire10.Detach{Closed: true})
		expectOutcome[wire10.Released](t, c, id)
		amqp10test.Expect[*wire10.Detach](c)

		c.AttachSender(0, "/queues/slow")
		publishPresettled(c, 0, amqp10test.Data("x"))
		time.AfterFunc(time.Second, clear)
		c.Close()
		synctest.Wait()
		if r.ready("slow") != 1 {
			t.Errorf("%d messages", r.ready("slow"))
		}
	})
}
