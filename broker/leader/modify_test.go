package leader_test

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

func modify(number uint64, a leader.Outcome, returned uint32, m leader.Modification) leader.Settle {
	s := settleAgain(1, number, a, 1, returned)
	s.Modification = &m
	return s
}

func TestAnnotationsReachTheDeadLetter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, queue.Settings{DeadLetters: true, DeliveryLimit: limit(0)})
		routed := make(chan leader.Dead, 1)
		r.router.later = func(d leader.Dead, done func(error)) { routed <- d; done(nil) }
		r.publish("a")
		at, o := r.connect("a", subscription(1, consumer(9)))
		o.take()
		request(t, at, modify(1, leader.Requeue, 0, leader.Modification{Annotations: []byte("first")}))
		want(t, "a requeue that does not count against the limit", messagesOnly(o.take()), "1:a*")
		request(t, at, modify(2, leader.Reject, 1, leader.Modification{Annotations: []byte("second")}))
		if d := <-routed; d.Reason != queue.Rejected || string(d.Message.Extensions.Annotations()) != "second" {
			t.Errorf("dead letter %+v", d)
		}
	})
}

func TestAnnotationsOverQueueLimitAreDroppedAndCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const fit = queue.MaxQueueAnnotationBytes / queue.MaxAnnotationBytes
		var dropped atomic.Uint64
		r := newRig(t, leader.Config{DroppedAnnotations: &dropped})
		r.publish(slices.Repeat([]string{"m"}, fit+2)...)
		at, o := r.connect("a", subscription(1, consumer(fit+2)))
		o.take()
		m := &leader.Modification{Annotations: make([]byte, queue.MaxAnnotationBytes)}
		request(t, at, leader.Settle{Sub: 1, Queue: q1, Number: 1, Answer: leader.Requeue, Spans: seqs(1, fit+2), Modification: m})
		synctest.Wait()
		if dropped.Load() != 2 || r.counts().Ready != fit+2 {
			t.Errorf("%d annotations were dropped, and the queue has %+v", dropped.Load(), r.counts())
		}
	})
}

func TestExplicitRedeliveryTimeOverridesRetryPolicy(t *testing.T) {
	for _, settings := range []queue.Settings{{}, {MaxPriority: 5}, retrying(queue.RetryAll)} {
		for _, wait := range []time.Duration{100 * time.Millisecond, time.Hour} {
			synctest.Test(t, func(t *testing.T) {
				r := newQueue(t, settings)
				r.publish("a")
				at, o := r.connect("a", subscription(1, consumer(9)))
				o.take()
				request(t, at, modify(1, leader.Fail, 0, leader.Modification{NotBefore: time.Now().Add(wait).UnixMilli()}))
				r.publish("b")
				time.Sleep(wait - time.Millisecond)
				want(t, "during the delay", messagesOnly(o.take()), "1:b")
				time.Sleep(time.Millisecond)
				want(t, "at its time", o.take(), "1:a*")
				time.Sleep(time.Minute)
				want(t, "later", o.take())
			})
		}
	}
}
