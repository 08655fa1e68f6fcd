package leader_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
)

func browser(messages int, filter string) leader.Consumer {
	c := reader(messages, from(leader.FromFirst))
	c.Browse, c.Filter = true, filter
	return c
}

// publishKeys publishes messages whose routing key is the first byte of their body.
func (r *rig) publishKeys(bodies ...string) {
	list := make([]queue.Message, len(bodies))
	for i, body := range bodies {
		list[i] = keyed(body)
	}
	r.send(list...)
	synctest.Wait()
}

// messagesOnly keeps only the delivery and cancellation events.
func messagesOnly(events []string) []string {
	return slices.DeleteFunc(events, func(ev string) bool {
		return strings.HasSuffix(ev, "subscribed <nil>") || strings.HasPrefix(ev, "settled")
	})
}

func TestBrowserDoesNotModifyQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		r.publishKeys("a1", "b2", "a3")
		at, o := r.attach("a")
		noAck := browser(-1, "routing_key = 'a'")
		noAck.NoAck = true
		request(t, at, leader.Resumed{}, subscription(1, browser(2, "")))
		want(t, "within its credit", messagesOnly(o.take()), "1:a1", "1:b2")
		request(t, at, leader.Credit{Sub: 1, Messages: 1})
		want(t, "with more credit", o.take(), "1:a3")
		request(t, at, leader.Settle{Sub: 1, Queue: q1, Number: 1, Answer: leader.Ack, Spans: seqs(1, 3)}, subscription(2, noAck))
		want(t, "with a filter", messagesOnly(o.take()), "2:a1", "2:a3")
		r.publishKeys("b4", "a5")
		want(t, "later arrivals", o.take(), "2:a5")
		if c := r.counts(); c != (leader.Counts{Ready: 5}) {
			t.Errorf("counts %+v", c)
		}
		if all, err := r.engine.All(t.Context()); err != nil || all[0].Events != (stats.Tally{}) {
			t.Errorf("statistics %+v, %v", all, err)
		}

		r.changeLeader(resumes, "a")
		_, o = r.connect("a", subscription(3, consumer(9)))
		want(t, "no message is flagged, even by a new leader", messagesOnly(o.take()), "3:a1", "3:b2", "3:a3", "3:b4", "3:a5")
	})
}

func TestABrowserGetsOnlyReadyMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &slowLog{}
		r := newRig(t, leader.Config{Log: log})
		r.publish("1", "2", "3", "4")
		at, o := r.connect("a", subscription(1, consumer(3)))
		o.take()
		// At most two control batches can be in flight. Keep two from committing, so that the settlements below cannot be proposed.
		log.hold(true)
		for range 2 {
			go func() { _ = r.engine.Unseal(t.Context(), q1) }()
			synctest.Wait()
		}
		request(t, at,
			leader.Settle{Sub: 1, Queue: q1, Number: 1, Answer: leader.Ack, Spans: seqs(1, 1)},
			leader.Settle{Sub: 1, Queue: q1, Number: 2, Answer: leader.Requeue, Spans: seqs(3, 3)},
			subscription(2, browser(9, "")))
		want(t, "1 is acknowledged, 2 is unacknowledged, and 3 is being requeued", messagesOnly(o.take()))
		log.hold(false)
		want(t, "after the commit", messagesOnly(o.take()), "2:3*", "2:4")
	})
}

func TestBrowserIgnoresPriorityAndSkipsExpiredMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, queue.Settings{MaxPriority: 5})
		r.send(withPriority("low", 1), withTTL("expired", time.Second), withPriority("high", 5))
		time.Sleep(time.Second)
		_, o := r.connect("a", subscription(1, browser(9, "")))
		want(t, "browsed", messagesOnly(o.take()), "1:low", "1:high")
	})
}

func TestABrowserIsNotAConsumer(t *testing.T) {
	exclusive := consumer(0)
	exclusive.Exclusive = true
	for name, c := range map[string]struct {
		settings queue.Settings
		consumer leader.Consumer
	}{"exclusive": {consumer: exclusive}, "single active": {queue.Settings{SingleActive: true}, consumer(0)}} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, leader.Config{})
			c.settings.Expires = limit(60_000)
			r.configure(c.settings)
			at, o := r.connect("a",
				subscription(1, browser(0, "")),
				subscription(2, c.consumer),
				subscription(3, browser(9, "")))
			want(t, name, o.take(), "1:subscribed <nil>", "2:subscribed <nil>", "3:subscribed <nil>")
			r.publish("1")
			want(t, name+": browsed", o.take(), "3:1")
			request(t, at, leader.Release{Sub: 2})
			time.Sleep(59 * time.Second)
			request(t, at, leader.Cancel{Sub: 1}, leader.Release{Sub: 1})
			time.Sleep(time.Second)
			if unused, expired := r.unused.list(), r.expired.list(); len(unused) != 1 || len(expired) != 1 {
				t.Errorf("%s: reported as unused %d times and as expired %d times, want once each", name, len(unused), len(expired))
			}
			if _, err := r.engine.Seal(t.Context(), q1, true, false); err != nil {
				t.Errorf("%s: deleting it if it is unused: %v", name, err)
			}
			must(t, r.engine.Forget(t.Context(), q1))
			want(t, name+": deleted", o.take(), "1:cancelled <nil>", "3:cancelled no such queue")
		})
	}
}

func TestQueueBrowserWaitsForAllEdgesToReconnectAfterALeaderChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := delivering(t, queue.Settings{}, 2, "1", "2", "3")
		r.changeLeader(resumes, "a", "b")
		resumed := browser(9, "")
		resumed.Start = fromSeq(2)
		resume := []leader.Request{
			leader.Resume{Sub: 1, Queue: q1, Consumer: resumed},
			leader.Resume{Sub: 2, Queue: q1, Consumer: resumed, Cancelled: true}, leader.Resumed{},
		}
		a, o := r.attach("a")
		request(t, a, resume...)
		want(t, "during the takeover", o.take())
		a, o = r.attach("a") // reattach, as if the edge's gRPC stream had broken
		request(t, a, resume...)
		b, _ := r.attach("b")
		request(t, b, leader.Resume{Sub: 1, Queue: q1, Consumer: consumer(0), Held: seqs(2, 2)}, leader.Resumed{})
		want(t, "after the takeover", o.take(), "1:3")
	})
}

// A long scan costs no credit, yields to other queues, and reports its position.
func TestFilteredReaderDoesBoundedWorkPerPass(t *testing.T) {
	const skipped = 5000
	for _, stream := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var counters stats.Filters
			r := newRig(t, leader.Config{Filters: &counters})
			r.configure(queue.Settings{Stream: stream})
			const q2 = q1 + 1
			must(t, r.engine.Configure(t.Context(), q2, queue.Settings{Stream: true}))
			r.sendTo(q2, plain("other"))
			r.publishKeys(append(slices.Repeat([]string{"b"}, skipped), "a1", "b", "a2")...)
			c := browser(1, "routing_key = 'a'")
			c.Browse = !stream
			at, o := r.attach("a")
			request(t, at, // both subscriptions start together, when Resumed arrives
				leader.Resume{Sub: 1, Queue: q1, Consumer: c},
				leader.Resume{Sub: 2, Queue: q2, Consumer: reader(1, from(leader.FromFirst))}, leader.Resumed{})
			synctest.Wait()
			var position uint64
			for _, ev := range o.events {
				if p, ok := ev.(leader.Position); ok {
					position = p.Next
				}
			}
			if position < skipped/2 || position > skipped+1 {
				t.Errorf("stream %v: the last position is %d", stream, position)
			}
			if _, ok := o.events[0].(leader.Deliveries); !ok {
				t.Errorf("stream %v: the other queue waited for %+v", stream, o.events[0])
			}
			want(t, fmt.Sprint("stream ", stream), o.take(), "2:other", "1:a1")
			request(t, at, leader.Credit{Sub: 1, Messages: 1})
			want(t, fmt.Sprint("stream ", stream), o.take(), "1:a2")
			counted := map[bool]*stats.Filtered{false: &counters.Queues, true: &counters.Streams}[stream]
			if e, s := counted.Evaluated.Load(), counted.Skipped.Load(); e != skipped+3 || s != skipped+1 {
				t.Errorf("stream %v: %d evaluated and %d skipped", stream, e, s)
			}
		})
	}
}

func TestAPausedQueueCanBeBrowsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, queue.Settings{Paused: true})
		r.publish("1")
		_, o := r.connect("a",
			subscription(1, consumer(9)),
			subscription(2, browser(9, "")))
		want(t, "present messages", messagesOnly(o.take()), "2:1")
		r.publish("2")
		want(t, "later arrivals", o.take(), "2:2")
	})
}
