package leader_test

import (
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/leader"
)

// Totals follow deliveries, settlements and deletion, and end at zero.
func TestTotalsMatchTheQueueCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		expect := func(when string, ready, unacked uint64) {
			t.Helper()
			synctest.Wait()
			if got := r.engine.Totals(); got.Ready != ready || got.Unacked != unacked || got.Bytes != ready+unacked {
				t.Errorf("%s: %+v, want %d ready, %d unacked, of a byte each", when, got, ready, unacked)
			}
		}
		at, o := r.attach("a")
		request(t, at, leader.Resumed{}, leader.Subscribe{Sub: 1, Queue: q1, Consumer: consumer(3)})
		r.publish("1", "2", "3", "4", "5")
		o.take()
		expect("three are delivered", 2, 3)
		request(t, at, leader.Settle{Sub: 1, Queue: q1, Number: 1, Answer: leader.Ack, Spans: seqs(1, 1)})
		expect("one is acknowledged", 2, 2)
		request(t, at, leader.Settle{Sub: 1, Queue: q1, Number: 2, Answer: leader.Requeue, Spans: seqs(2, 2)})
		expect("one comes back", 3, 1)
		request(t, at, leader.Release{Sub: 1})
		expect("the consumer leaves", 4, 0)
		request(t, at, leader.Subscribe{Sub: 2, Queue: q1, Consumer: consumer(2)})
		expect("another takes two", 2, 2)
		if _, err := r.engine.Seal(t.Context(), q1, false, false); err != nil {
			t.Fatal(err)
		}
		if err := r.engine.Forget(t.Context(), q1); err != nil {
			t.Fatal(err)
		}
		expect("the queue is deleted", 0, 0)
	})
}
