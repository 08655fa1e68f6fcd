package leader_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

func TestEveryDeadLetterReason(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := withDLX
		s.DeliveryLimit, s.MaxLength, s.Overflow, s.Quorum = limit(1), limit(4), queue.RejectPublishDLX, true
		r := newQueue(t, s)
		at, o := r.connect("a", subscription(1, consumer(2)))
		o.take()
		r.send(plain("1"), plain("2"), plain("3"), withTTL("4", time.Second), plain("5"))
		want(t, "two", o.take(), "1:1", "1:2")
		request(t, at, settle(1, 1, leader.Reject, 1, 1))
		want(t, "refused, then rejected", r.router.take(), "q1:5 maxlen", "q1:1 rejected")
		time.Sleep(2 * time.Second)
		want(t, "after its TTL", r.router.take(), "q1:4 expired")
		request(t, at, settle(1, 2, leader.Requeue, 2, 2), leader.Credit{Sub: 1, Messages: 10})
		want(t, "a requeue does not count", o.take(), "settled 1", "settled 2", "1:2*", "1:3")
		request(t, at, settleAgain(1, 3, leader.Fail, 2, 1))
		want(t, "one failure is allowed", o.take(), "settled 3", "1:2*")
		request(t, at, settleAgain(1, 4, leader.Fail, 2, 2))
		want(t, "the second is not", r.router.take(), "q1:2 delivery_limit")
		want(t, "no redelivery", o.take(), "settled 4")
		if c := r.counts(); c.Ready != 0 || c.Unacked != 1 || c.DeadLetters != 0 {
			t.Fatalf("Counts = %+v", c)
		}
	})
}

func TestDeliveriesCarryFailureCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, queue.Settings{Quorum: true})
		at, o := r.connect("a", subscription(1, consumer(5)))
		r.publish("1")
		for i, answer := range []leader.Outcome{leader.Requeue, leader.Fail, leader.Fail, leader.Requeue} {
			o.take()
			request(t, at, settleAgain(1, uint64(i+1), answer, 1, uint32(i)))
		}
		if last := o.lastDelivery(); last.Returned != 4 || last.Failed != 2 {
			t.Errorf("returned %d times, failed %d times", last.Returned, last.Failed)
		}
	})
}

// Before 4.3, RabbitMQ counted every requeue toward the delivery limit.
func TestRequeuesCanBeConfiguredToCountTowardTheDeliveryLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{CountReturns: true})
		s := withDLX
		s.DeliveryLimit, s.Quorum = limit(1), true
		r.configure(s)
		at, o := r.connect("a", subscription(1, consumer(10)))
		r.publish("1")
		o.take()
		request(t, at, settle(1, 1, leader.Requeue, 1, 1))
		want(t, "once", o.take(), "settled 1", "1:1*")
		request(t, at, settleAgain(1, 2, leader.Requeue, 1, 1))
		want(t, "twice is too often", r.router.take(), "q1:1 delivery_limit")
	})
}

// All engines of a node share a limit on in-flight dead letter bytes. Once it is reached, each queue may have only one in flight.
func TestDeadLettersInFlightAreBoundedPerNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shared := new(leader.InFlightBytes)
		s := withDLX
		s.MaxLength = limit(0)
		large, small := newRig(t, leader.Config{Underway: shared}), newRig(t, leader.Config{Underway: shared})
		for _, r := range []*rig{large, small} {
			r.configure(s)
			r.router.hold()
		}
		large.publish(strings.Repeat("m", 65<<20))
		if sent := large.router.take(); len(sent) != 1 {
			t.Fatalf("%d large ones are sent, want one", len(sent))
		}
		small.publish("1", "2", "3")
		want(t, "beyond the bound", small.router.take(), "q1:1 maxlen")
		large.router.answer(nil)
		large.router.take()
		small.router.answer(nil)
		want(t, "below the limit", small.router.take(), "q1:2 maxlen", "q1:3 maxlen")
	})
}

func TestOverdueDeadLettersLeaveTheLimitOfTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shared := new(leader.InFlightBytes)
		stuck, other := newRig(t, leader.Config{Underway: shared}), newRig(t, leader.Config{Underway: shared})
		for _, r := range []*rig{stuck, other} {
			r.configure(overflowingAt(0))
			r.router.hold()
		}
		stuck.publish(strings.Repeat("m", 65<<20))
		stuck.router.take()
		for range 2 {
			stuck.router.waits[0](&leader.Silent{Targets: []queue.ID{9}})
		}
		other.publish("1", "2", "3")
		want(t, "beside an overdue message", other.router.take(), "q1:1 maxlen", "q1:2 maxlen", "q1:3 maxlen")
		stuck.router.answer(nil)
		stuck.router.take()
		stuck.router.hold()
		stuck.publish(strings.Repeat("m", 65<<20))
		stuck.router.take()
		other.publish("4")
		want(t, "at the limit again", other.router.take())
	})
}

// Failed messages are retried with backoff, and none is lost.
func TestDeadLettersAreTriedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, overflowingAt(0))
		r.router.answer(errors.New("no room"))
		r.publish("1", "2")
		want(t, "at once", r.router.take(), "q1:1 maxlen", "q1:2 maxlen")
		time.Sleep(150 * time.Millisecond)
		want(t, "again", r.router.take(), "q1:1 maxlen", "q1:2 maxlen")
		time.Sleep(time.Minute)
		if n := len(r.router.take()); n < 2*10 || n > 2*20 {
			t.Fatalf("%d tries in a minute", n)
		}
		r.wantDeadLetters(2)
		r.router.answer(nil)
		time.Sleep(6 * time.Second)
		r.router.take()
		r.wantDeadLetters(0)
	})
}

// A full target does not delay other targets. It is retried occasionally, and receives its backlog in order.
func TestFullDeadLetterTargetDoesNotDelayOtherTargets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, overflowingAt(0))
		room, tried := 0, 0
		var taken []string
		r.router.decide = func(d leader.Dead) error {
			switch {
			case d.Message.Body[0] != 'f':
				return nil
			case d.Avoid(9):
				return &leader.Full{Target: 9, Err: errors.New("avoided")}
			}
			tried++
			if room == 0 {
				return &leader.Full{Target: 9, Err: errors.New("full")}
			}
			room--
			taken = append(taken, string(d.Message.Body))
			return nil
		}
		const n = 2000
		list := make([]string, n)
		for i := range list {
			list[i] = fmt.Sprintf("f%04d", i)
		}
		r.publish(list...)
		r.publish("other")
		r.router.take()
		time.Sleep(time.Minute)
		r.router.take()
		r.wantDeadLetters(n)
		if tried > 256+30 {
			t.Errorf("a full target was asked %d times in a minute", tried)
		}
		makeRoom := func(n int) {
			r.router.retryAfter(func() { room = n })
		}
		makeRoom(700)
		if !slices.Equal(taken, list[:700]) {
			t.Fatalf("with room for 700, %d were taken, in order: %v", len(taken), slices.IsSorted(taken))
		}
		makeRoom(n)
		if c := r.counts(); c.DeadLetters != 0 || !slices.Equal(taken, list) {
			t.Fatalf("%d are left, %d were taken, in order: %v", c.DeadLetters, len(taken), slices.IsSorted(taken))
		}
	})
}

// An unresponsive target does not delay other targets, and is sent only one window of messages. Once it responds, it
// receives all messages in order and without duplicates.
func TestUnresponsiveDeadLetterTargetDoesNotDelayOtherTargets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, overflowingAt(0))
		silent := true
		var (
			taken []string
			waits []func(error)
		)
		r.router.later = func(d leader.Dead, done func(error)) { // called with the router's lock held
			switch {
			case d.Message.Body[0] != 's':
				done(nil)
			case d.Avoid(9):
				done(&leader.Full{Target: 9, Safe: []queue.ID{8}, Err: errors.New("avoided")})
			case silent:
				taken = append(taken, string(d.Message.Body))
				waits = append(waits, done)
				time.AfterFunc(time.Second, func() { done(&leader.Silent{Targets: []queue.ID{8, 9}}) })
				time.AfterFunc(2*time.Second, func() { done(&leader.Silent{Targets: []queue.ID{9}}) })
			default:
				taken = append(taken, string(d.Message.Body))
				done(nil)
			}
		}
		const n = 2000
		list := make([]string, n)
		for i := range list {
			list[i] = fmt.Sprintf("s%04d", i)
		}
		r.publish(list...)
		time.Sleep(time.Minute)
		r.publish("other")
		synctest.Wait()
		r.wantDeadLetters(n)
		r.router.mu.Lock()
		if len(taken) != 256 {
			t.Errorf("a silent target was sent %d", len(taken))
		}
		silent = false
		r.router.mu.Unlock()
		for _, done := range waits {
			done(nil)
		}
		time.Sleep(10 * time.Second)
		synctest.Wait()
		if c := r.counts(); c.DeadLetters != 0 || !slices.Equal(taken, list) {
			t.Errorf("%d are left, %d were taken, in order: %v", c.DeadLetters, len(taken), slices.IsSorted(taken))
		}
	})
}

// A dead letter held back from a full target must reach it before later dead letters do, once the target has space again.
func TestDeadLettersStayOrderedWhenATargetRecovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, overflowingAt(0))
		type passing struct {
			leader.Dead
			done func(error)
		}
		var inFlight []passing
		r.router.later = func(d leader.Dead, done func(error)) { inFlight = append(inFlight, passing{d, done}) }
		var taken []string
		next := func() (answer func()) { // routes the next message
			synctest.Wait()
			p := inFlight[0]
			inFlight = inFlight[1:]
			if p.Avoid(9) {
				return func() { p.done(&leader.Full{Target: 9, Err: errors.New("avoided")}) }
			}
			taken = append(taken, string(p.Message.Body))
			return func() { p.done(nil) }
		}
		r.publish("1")
		synctest.Wait()
		refused := inFlight[0]
		inFlight = nil // clear first, because done lets the engine append to inFlight
		refused.done(&leader.Full{Target: 9, Err: errors.New("full")})
		time.Sleep(time.Second)
		r.publish("2")
		first, second := next(), next()
		first()
		synctest.Wait()
		r.publish("3")
		third := next()
		second()
		third()
		for synctest.Wait(); len(inFlight) > 0; synctest.Wait() {
			next()()
		}
		want(t, "at once, and in order", taken, "1", "2", "3")
		r.wantDeadLetters(0)
	})
}

// When the retry queues reach their memory limit, other messages wait too, and are not lost.
func TestDeadLetterRetryMemoryIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, overflowingAt(0))
		many := make([]queue.ID, 1<<21)
		for i := range many {
			many[i] = queue.ID(10 + i)
		}
		full := true
		r.router.decide = func(d leader.Dead) error {
			if full && string(d.Message.Body) == "wide" {
				return &leader.Full{Target: 9, Safe: many, Err: errors.New("full")}
			}
			return nil
		}
		r.publish("wide")
		r.router.take()
		r.publish("other")
		r.router.take()
		r.wantDeadLetters(2)
		r.router.retryAfter(func() { full = false })
		r.wantDeadLetters(0)
	})
}

// If one of a message's targets is full, other messages are not blocked, and the other targets get no duplicate.
func TestDeadLettersAreRetriedOnlyForTheFullTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, overflowingAt(0))
		full, twice, both := true, 0, 0
		r.router.decide = func(d leader.Dead) error {
			switch {
			case d.Message.Body[0] != 'f':
				return nil
			case slices.Contains(d.Safe, 8):
				twice++
			default:
				both++
			}
			if full {
				return &leader.Full{Target: 9, Safe: []queue.ID{8}, Err: errors.New("full")}
			}
			return nil
		}
		const n = 1000
		list := make([]string, n)
		for i := range list {
			list[i] = fmt.Sprintf("f%04d", i)
		}
		r.publish(list...)
		r.publish("other")
		time.Sleep(time.Minute)
		r.router.take()
		if c := r.counts(); c.DeadLetters != n || both != n {
			t.Fatalf("%d dead letters are pending, and the first target got %d", c.DeadLetters, both)
		}
		r.router.retryAfter(func() { full = false })
		if c := r.counts(); c.DeadLetters != 0 || both != n || twice < n {
			t.Fatalf("%d dead letters are left, the first target was asked %d times", c.DeadLetters, both)
		}
	})
}

// A full target may still accept a message that has been dead-lettered more times (has more hops) than the ones it rejected. Such a message
// therefore does not wait behind the rejected ones.
func TestDeadLetterWithAHigherHopCountDoesNotWaitBehindRejectedOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, overflowingAt(0))
		r.router.decide = func(d leader.Dead) error {
			if d.Message.Hops < 2 || d.Avoid(9) {
				return &leader.Full{Target: 9, Err: errors.New("full")}
			}
			return nil
		}
		const n = 1000
		for i := range n {
			r.send(queue.Message{Body: fmt.Appendf(nil, "%d", i), TTL: queue.NoTTL, Hops: uint8(i % 2)})
		}
		r.send(queue.Message{Body: []byte("often"), TTL: queue.NoTTL, Hops: 2})
		r.router.take()
		r.wantDeadLetters(n)
	})
}

// A new leader resends a dead letter unless the log records its arrival at the targets.
func TestDeadLetteringResumesAfterATakeover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, overflowingAt(0))
		r.publish("1")
		want(t, "arrived", r.router.take(), "q1:1 maxlen")
		r.router.hold()
		r.publish("2")
		want(t, "in flight", r.router.take(), "q1:2 maxlen")
		r.changeLeader(resumes, "away")
		want(t, "not before the takeover is over", r.router.take())
		r.router.answer(nil)
		time.Sleep(6 * time.Second)
		want(t, "again", r.router.take(), "q1:2 maxlen")
		r.wantDeadLetters(0)
	})
}

// A deleted queue disappears for clients at once, but stays stored until its dead letters have reached their targets.
func TestDeletedQueueIsKeptWhileItsDeadLettersAreInFlight(t *testing.T) {
	for name, arrives := range map[string]bool{"until they arrive": true, "until the timeout": false} {
		subtest(t, name, func(t *testing.T) {
			r := newQueue(t, withDLX)
			at, o := r.connect("a", subscription(1, consumer(1)))
			r.publish("1", "2")
			o.take()
			r.router.hold()
			request(t, at, settle(1, 1, leader.Reject, 1, 1))
			want(t, "rejected", r.router.take(), "q1:1 rejected")
			for range 2 { // Forget must be idempotent, because the reconciler repeats it
				must(t, r.engine.Forget(t.Context(), q1))
			}
			request(t, at, subscription(2, consumer(1)))
			if got := o.take(); !slices.Contains(got, "1:cancelled no such queue") || !slices.Contains(got, "2:subscribed no such queue") {
				t.Fatalf("got %q", got)
			}
			if _, err := r.engine.Counts(t.Context(), q1); !errors.Is(err, leader.ErrNoQueue) {
				t.Fatalf("Counts: %v", err)
			}
			time.Sleep(20 * time.Second)
			if n := r.messages(); n != 1 {
				t.Fatalf("%d messages while a dead letter is in flight", n)
			}
			if arrives {
				r.router.answer(nil)
			} else {
				time.Sleep(11 * time.Second)
			}
			synctest.Wait()
			r.log.Locked(func(s *queue.State) {
				if s.Queue(q1) != nil {
					t.Error("the queue is still there")
				}
			})
		})
	}
}

func TestQueueCanOverrideWhetherRequeuesCountAsFailedDeliveries(t *testing.T) {
	for _, c := range []struct {
		node  bool
		queue queue.Counting
		want  uint32
	}{
		{false, queue.CountByDefault, 0}, {true, queue.CountByDefault, 1},
		{false, queue.CountReturns, 1}, {true, queue.CountFailures, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, leader.Config{CountReturns: c.node})
			r.configure(queue.Settings{Quorum: true, Counting: c.queue})
			at, o := r.connect("a", subscription(1, consumer(5)))
			r.publish("1")
			o.take()
			request(t, at, settle(1, 1, leader.Requeue, 1, 1))
			if last := o.lastDelivery(); last.Returned != 1 || last.Failed != c.want {
				t.Errorf("%+v: returned %d times, failed %d times", c, last.Returned, last.Failed)
			}
		})
	}
}
