package leader_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

// retrying returns settings that delay requeued messages.
func retrying(which queue.Retry) queue.Settings {
	return queue.Settings{Quorum: true, Retry: which, RetryMin: limit(1000), RetryMax: limit(2500)}
}

// The delay grows with each failure, up to the maximum, and does not block other messages.
func TestFailedMessagesAreDelayed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, retrying(queue.RetryAll))
		r.publish("1", "2")
		at, o := r.connect("a", subscription(1, consumer(1)))
		want(t, "the first", o.take(), "1:subscribed <nil>", "1:1")
		request(t, at, settle(1, 1, leader.Fail, 1, 1), leader.Credit{Sub: 1, Messages: 1})
		want(t, "the next", o.take(), "settled 1", "1:2")
		if ready := r.counts().Ready; ready != 0 {
			t.Errorf("%d messages are ready", ready)
		}
		request(t, at, leader.Credit{Sub: 1, Messages: 10})
		for i, wait := range []time.Duration{time.Second, 2 * time.Second, 2500 * time.Millisecond, 2500 * time.Millisecond} {
			time.Sleep(wait - time.Millisecond)
			want(t, "during the delay", o.take())
			time.Sleep(time.Millisecond)
			want(t, "after the delay", o.take(), "1:1*")
			request(t, at, settleAgain(1, uint64(i)+2, leader.Fail, 1, uint32(i)+1))
			o.take()
		}
	})
}

func TestRetryPolicyDeterminesWhichOutcomesAreDelayed(t *testing.T) {
	for _, test := range []struct {
		name   string
		which  queue.Retry
		answer leader.Outcome
		waits  bool
	}{
		{"all, returned", queue.RetryAll, leader.Requeue, true},
		{"failed, returned", queue.RetryFailed, leader.Requeue, false},
		{"failed, failed", queue.RetryFailed, leader.Fail, true},
		{"returned, returned", queue.RetryReturned, leader.Requeue, true},
		{"returned, failed", queue.RetryReturned, leader.Fail, false},
		{"all, never seen", queue.RetryAll, leader.Unseen, false},
	} {
		subtest(t, test.name, func(t *testing.T) {
			r := newQueue(t, retrying(test.which))
			r.publish("1")
			at, o := r.connect("a", subscription(1, consumer(2)))
			o.take()
			request(t, at, settle(1, 1, test.answer, 1, 1))
			if again := len(o.take()) == 2; again == test.waits {
				t.Errorf("delivered at once: %v", again)
			}
		})
	}
}

// A new leader does not know when a delay began, and must not end it early.
func TestNewLeaderRestartsRetryDelays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, retrying(queue.RetryAll))
		r.publish("1", "2")
		at, o := r.connect("a", subscription(1, consumer(1)))
		o.take()
		request(t, at, settle(1, 1, leader.Requeue, 1, 1))
		o.take()
		time.Sleep(900 * time.Millisecond)
		r.changeLeader(resumes)
		_, o = r.connect("b", subscription(1, consumer(9)))
		want(t, "the message that was not requeued", o.take(), "1:subscribed <nil>", "1:2*")
		time.Sleep(999 * time.Millisecond)
		want(t, "during the delay", o.take())
		time.Sleep(time.Millisecond)
		want(t, "after the delay", o.take(), "1:1*")
	})
}

// A delayed message can be purged, can expire, and can be dropped by an operator.
func TestDelayedRetriesCanBeRemoved(t *testing.T) {
	for name, end := range map[string]func(*testing.T, *rig){
		"purged": func(t *testing.T, r *rig) {
			if n, err := r.engine.Purge(t.Context(), q1); n != 1 || err != nil {
				t.Errorf("%d messages were purged (%v)", n, err)
			}
		},
		"dropped by an operator": func(t *testing.T, r *rig) {
			if done, err := r.engine.Operate(t.Context(), q1, leader.Operation{Numbers: []uint64{1}}); done.Done != 1 || err != nil {
				t.Errorf("%+v (%v)", done, err)
			}
		},
		"expired": func(*testing.T, *rig) { time.Sleep(time.Second) },
	} {
		subtest(t, name, func(t *testing.T) {
			r := newQueue(t, retrying(queue.RetryAll))
			r.send(withTTL("1", 500*time.Millisecond))
			at, o := r.connect("a", subscription(1, consumer(9)))
			o.take()
			request(t, at, settle(1, 1, leader.Requeue, 1, 1))
			o.take()
			r.wantMessages(1)
			end(t, r)
			r.wantMessages(0)
			time.Sleep(5 * time.Second)
			want(t, "afterwards", o.take())
		})
	}
}

// Messages in a retry delay count toward the length limit, but the limit drops only ready messages.
func TestDelayedRetriesCountTowardLimits(t *testing.T) {
	for name, set := range map[string]func(*queue.Settings){
		"length": func(s *queue.Settings) { s.MaxLength = limit(2) }, "bytes": func(s *queue.Settings) { s.MaxLengthBytes = limit(2) },
	} {
		subtest(t, name, func(t *testing.T) {
			r := newRig(t, leader.Config{})
			settings := retrying(queue.RetryAll)
			set(&settings)
			r.configure(settings)
			r.publish("1")
			at, o := r.connect("a", subscription(1, consumer(1)))
			o.take()
			request(t, at, settle(1, 1, leader.Fail, 1, 1), leader.Cancel{Sub: 1})
			o.take()
			if all, err := r.engine.All(t.Context()); err != nil || len(all) != 1 || all[0].Delayed != 1 {
				t.Errorf("statistics: %+v, %v", all, err)
			}
			r.publish("2")
			r.publish("3")
			synctest.Wait()
			time.Sleep(5 * time.Second)
			request(t, at, subscription(2, consumer(9)))
			want(t, "remaining messages", o.take(), "2:subscribed <nil>", "2:1*", "2:3")
		})
	}
}

func TestExponentialRetryDelaysSurviveALeaderChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		settings := retrying(queue.RetryAll)
		settings.RetryMin, settings.Controls.RetryMultiplier = limit(100), 3
		r := newQueue(t, settings)
		r.publish("1")
		at, o := r.connect("a", subscription(1, consumer(9)))
		o.take()
		for i, wait := range []time.Duration{100 * time.Millisecond, 300 * time.Millisecond, 900 * time.Millisecond} {
			request(t, at, settleAgain(1, uint64(i)+1, leader.Requeue, 1, uint32(i)))
			o.take()
			if i == 2 {
				r.changeLeader(resumes)
				at, o = r.connect("b", subscription(1, consumer(9)))
				o.take()
			}
			time.Sleep(wait - time.Millisecond)
			want(t, "during the delay", o.take())
			time.Sleep(time.Millisecond)
			want(t, "after the delay", o.take(), "1:1*")
		}
	})
}

func TestTheLongestRetryDelayDoesNotOverflow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, queue.Settings{Retry: queue.RetryAll, RetryMin: limit(1 << 62), RetryMax: limit(1 << 62)})
		r.publish("1")
		at, o := r.connect("a", subscription(1, consumer(9)))
		o.take()
		request(t, at, settle(1, 1, leader.Fail, 1, 1))
		time.Sleep(time.Second)
		want(t, "during the delay", o.take(), "settled 1")
	})
}

func TestSearchReportsAnExponentialRetryDelayAfterALeaderChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		settings := retrying(queue.RetryAll)
		settings.RetryMin, settings.Controls.RetryMultiplier = limit(100), 10
		r := newQueue(t, settings)
		r.publish("1")
		at, o := r.connect("a", subscription(1, consumer(9)))
		for i := range 2 {
			time.Sleep(100 * time.Millisecond)
			o.take()
			request(t, at, settleAgain(1, uint64(i)+1, leader.Requeue, 1, uint32(i)))
			o.take()
		}
		r.changeLeader(resumes)
		var left time.Duration
		search := leader.Search{
			Engine: r.engine, Queue: q1,
			Match: func(*queue.Message) bool { return true },
			Found: func(found *leader.Located, _ *queue.Message) bool { left = time.Until(found.RetryAt); return true },
		}
		if err := search.Step(t.Context()); err != nil || left != time.Second {
			t.Errorf("the retry is due in %v, want 1s (%v)", left, err)
		}
	})
}

// A nack in a classic queue counts as a failure and is a return, so it waits under both retry types.
func TestNackInAClassicQueueWaitsAcrossALeaderChange(t *testing.T) {
	for name, which := range map[string]queue.Retry{"failed": queue.RetryFailed, "returned": queue.RetryReturned} {
		subtest(t, name, func(t *testing.T) {
			settings := retrying(which)
			settings.Quorum = false
			r := newQueue(t, settings)
			r.publish("1")
			at, o := r.connect("a", subscription(1, consumer(9)))
			o.take()
			request(t, at, settle(1, 1, leader.Requeue, 1, 1))
			want(t, "after the nack", o.take(), "settled 1")
			r.changeLeader(resumes)
			_, o = r.connect("b", subscription(1, consumer(9)))
			want(t, "after the leader change", o.take(), "1:subscribed <nil>")
			time.Sleep(time.Second)
			want(t, "after the delay", o.take(), "1:1*")
		})
	}
}
