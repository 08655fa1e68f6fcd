package leader_test

import (
	"math"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/wire10"
)

// identified returns m with the message ID set to the body.
func identified(m queue.Message) queue.Message {
	m.Properties = append([]byte{0, 0x80, byte(len(m.Body))}, m.Body...)
	return m
}

func dueIn(wait time.Duration, m queue.Message) queue.Message {
	m.Extensions = m.Extensions.WithDue(time.Now().Add(wait).UnixMilli(), string(m.Body))
	return identified(m)
}

// listed browses the queue and returns the message bodies.
func (r *rig) listed() (bodies []string) {
	r.t.Helper()
	synctest.Wait()
	page, err := r.engine.Browse(r.t.Context(), q1, leader.Browse{Limit: 100, Bytes: 100})
	must(r.t, err)
	for _, m := range page.Messages {
		bodies = append(bodies, string(m.Message.Body))
	}
	return bodies
}

// scheduled returns the bodies of the scheduled messages. It lists them in pages of two.
func (r *rig) scheduled() (bodies []string) {
	r.t.Helper()
	for query, more := (leader.ScheduleQuery{Limit: 2, Bytes: 100}), true; more; {
		page, err := r.engine.ListScheduled(r.t.Context(), q1, query)
		must(r.t, err)
		for _, m := range page.Messages {
			bodies, query.After = append(bodies, string(m.Message.Body)), queue.ScheduleKey{Due: m.Deadline.UnixMilli(), Number: m.Number}
		}
		more = page.More
	}
	return bodies
}

// change applies c to all messages with the given ID, and checks that count messages were changed.
func (r *rig) change(id string, c leader.ScheduleChange, count uint64) {
	r.t.Helper()
	got := uint64(0)
	for c.MessageID, c.Numbers = id, (queue.Range{First: 1, Last: math.MaxUint64}); c.Numbers.First <= c.Numbers.Last; {
		done, err := r.engine.ChangeScheduled(r.t.Context(), q1, c)
		must(r.t, err)
		got, c.Numbers = got+done.Count, done.Rest
	}
	if got != count {
		r.t.Fatalf("changed %d messages with the ID %q, want %d", got, id, count)
	}
}

var cancellation = leader.ScheduleChange{Cancel: true}

func moveTo(wait time.Duration) leader.ScheduleChange {
	return leader.ScheduleChange{Due: time.Now().Add(wait).UnixMilli()}
}

func TestScheduledMessagesAreReleasedInOrderAndOnTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var counted stats.Releases
		r := newRig(t, leader.Config{Releases: &counted})
		r.send(dueIn(time.Hour, plain("c")), dueIn(time.Minute, plain("a")), plain("now"), dueIn(time.Minute, plain("b")), dueIn(-time.Second, plain("past")))
		want(t, "scheduled", r.scheduled(), "a", "b", "c")
		time.Sleep(time.Minute - time.Millisecond)
		want(t, "just before", r.listed(), "now", "past")
		time.Sleep(time.Millisecond)
		want(t, "at the due time", r.listed(), "now", "past", "a", "b")
		if n, late := counted.Released.Load(), counted.Lateness.Load(); n != 2 || late != 0 {
			t.Errorf("counted %d releases that were %d ms late", n, late)
		}
		r.changeLeader(resumes)
		time.Sleep(59 * time.Minute)
		want(t, "under the next leader", r.listed(), "now", "past", "a", "b", "c")
	})
}

func TestScheduledMessageTTLStartsWhenReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		r.send(dueIn(time.Minute, withTTL("a", 10*time.Second)))
		time.Sleep(69 * time.Second)
		want(t, "9 s after the release", r.listed(), "a")
		time.Sleep(2 * time.Second)
		want(t, "11 s after the release", r.listed())
	})
}

// expiringIn returns an AMQP 1.0 message with a TTL and the matching absolute expiry time, as a JMS client sends it.
func expiringIn(body string, ttl time.Duration) queue.Message {
	properties := wire10.Properties{AbsoluteExpiryTime: wire10.AppendTimestamp(nil, wire10.Timestamp(time.Now().Add(ttl).UnixMilli()))}
	section, m := properties.Append(nil), withTTL(body, ttl)
	m.Extensions = m.Extensions.Append(queue.ExtensionAMQP10, append([]byte{1, 0, byte(len(section)), 0, 0}, section...)) // only a properties section
	return m
}

func TestScheduledMessageExpiresAtItsAbsoluteExpiryTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, queue.Settings{})
		shorter := expiringIn("shorter TTL", time.Hour)
		shorter.TTL = 5 * time.Second
		r.send(dueIn(time.Minute, expiringIn("a", 70*time.Second)), dueIn(time.Minute, shorter))
		time.Sleep(69 * time.Second)
		want(t, "before the expiry time", r.listed(), "a")
		time.Sleep(2 * time.Second)
		want(t, "after the expiry time", r.listed())
	})
}

func TestMessageThatExpiredWhileScheduledReachesNoWaitingConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, queue.Settings{})
		at, o := r.connect("a")
		request(t, at, subscription(1, consumer(5)))
		want(t, "subscribe", o.take(), "1:subscribed <nil>")
		r.send(dueIn(time.Minute, expiringIn("expired", time.Second)), dueIn(time.Minute, expiringIn("live", time.Hour)))
		time.Sleep(61 * time.Second)
		want(t, "after the release", o.take(), "1:live")
		r.wantMessages(1)
	})
}

func TestManyMessagesWithOneDueTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		var list []queue.Message
		for i := range 7000 {
			list = append(list, dueIn(time.Minute, plain(strconv.Itoa(i%3))))
		}
		r.send(list...)
		r.change("1", cancellation, 2333)
		time.Sleep(time.Minute)
		if got := r.messages(); got != 7000-2333 {
			t.Errorf("%d messages were released", got)
		}
	})
}

func TestCancelAndReschedule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		r.send(dueIn(time.Minute, plain("a")), dueIn(time.Minute, plain("b")), dueIn(time.Hour, plain("c")), dueIn(time.Hour, plain("a")))
		r.change("a", cancellation, 2)
		r.change("b", moveTo(time.Hour), 1)
		r.change("c", moveTo(-time.Hour), 1)
		time.Sleep(2 * time.Minute)
		want(t, "released", r.listed(), "c")
		r.change("c", cancellation, 0)
		if n, err := r.engine.Purge(t.Context(), q1); n != 2 || err != nil {
			t.Errorf("purged %d messages, %v", n, err)
		}
		want(t, "after the purge", r.scheduled())
	})
}

func TestCancelAndRescheduleInADelayedMessageExchange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, queue.Settings{Delays: "x"})
		r.send(identified(withTTL("a", 3*time.Minute)), identified(withTTL("b", time.Minute)), dueIn(time.Hour, withTTL("c", 2*time.Minute)))
		want(t, "delayed", r.scheduled(), "b", "c", "a")
		r.change("b", moveTo(10*time.Minute), 1)
		r.change("a", cancellation, 1)
		want(t, "after the changes", r.scheduled(), "c", "b")
		time.Sleep(10*time.Minute - time.Millisecond)
		if routed := r.router.take(); len(routed) != 1 {
			t.Errorf("routed %q, want c alone", routed)
		}
		time.Sleep(time.Millisecond)
		if routed := r.router.take(); len(routed) != 1 || r.messages() != 0 {
			t.Errorf("routed %q, want b, which is the last", routed)
		}
	})
}
