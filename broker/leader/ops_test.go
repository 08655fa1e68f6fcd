package leader_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

func TestPurgeKeepsUnackedMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		at, o := r.connect("a", subscription(1, consumer(1)))
		r.publish("1", "2", "3")
		o.take()
		n, err := r.engine.Purge(t.Context(), q1)
		if n != 2 || err != nil {
			t.Fatalf("Purge = %d, %v", n, err)
		}
		request(t, at, leader.Settle{Sub: 1, Queue: q1, Number: 1, Answer: leader.Requeue, Spans: seqs(1, 1)}, leader.Credit{Sub: 1, Messages: 1})
		want(t, "the unacknowledged message remains", o.take(), "settled 1", "1:1*")
	})
}

func TestQueueDeletionHonorsTheIfUnusedAndIfEmptyFlags(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		_, o := r.connect("a", subscription(1, consumer(0)))
		r.publish("1", "2")
		o.take()
		if _, err := r.engine.Seal(t.Context(), q1, true, false); !errors.Is(err, leader.ErrInUse) {
			t.Fatalf("Seal(if-unused): %v", err)
		}
		if _, err := r.engine.Seal(t.Context(), q1, false, true); !errors.Is(err, leader.ErrNotEmpty) {
			t.Fatalf("Seal(if-empty): %v", err)
		}
		n, err := r.engine.Seal(t.Context(), q1, false, false)
		if n != 2 || err != nil {
			t.Fatalf("Seal = %d, %v", n, err)
		}
		must(t, r.engine.Forget(t.Context(), q1))
		want(t, "consumers are canceled", o.take(), "1:cancelled no such queue")
		if _, err := r.engine.Counts(t.Context(), q1); !errors.Is(err, leader.ErrNoQueue) {
			t.Fatalf("Counts: %v", err)
		}
	})
}

// The queue stays usable if the client cancels a delete before the engine handles the request.
func TestCanceledDeletionLeavesTheQueueUsable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		for range 100 { // the cancellation races with the response
			if _, err := r.engine.Seal(ctx, q1, true, true); err == nil {
				continue
			} else if !errors.Is(err, leader.ErrUnavailable) {
				t.Fatalf("Seal: %v", err)
			}
			synctest.Wait()
			at, o := r.connect("a", subscription(1, consumer(1)))
			want(t, "the next consumer", o.take(), "1:subscribed <nil>")
			request(t, at, leader.Release{Sub: 1})
		}
	})
}

// A queue that is being deleted must refuse new consumers, which would otherwise wait forever.
func TestQueueBeingDeletedRefusesNewConsumers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		at, o := r.connect("a")
		if _, err := r.engine.Seal(t.Context(), q1, true, false); err != nil {
			t.Fatal(err)
		}
		request(t, at, subscription(1, consumer(1)))
		want(t, "a consumer of a sealed queue", o.take(), "1:subscribed queue is being deleted")
		if _, err := r.engine.Counts(t.Context(), q1); !errors.Is(err, leader.ErrDeleting) {
			t.Errorf("Counts: %v", err)
		}
		must(t, r.engine.Unseal(t.Context(), q1))
		request(t, at, subscription(2, consumer(1)))
		want(t, "a consumer after Unseal", o.take(), "2:subscribed <nil>")
	})
}

// After a client closes a channel, the channel's requeued messages count as ready.
func TestReadyCountIncludesMessagesBeingRequeued(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		at, o := r.connect("a", subscription(1, consumer(2)))
		r.publish("1", "2", "3")
		synctest.Wait()
		o.take()
		request(t, at, leader.Cancel{Sub: 1}, leader.Release{Sub: 1})
		if counts, err := r.engine.Counts(t.Context(), q1); counts.Ready != 3 || err != nil {
			t.Errorf("%+v, %v, want 3 ready", counts, err)
		}
	})
}

// If a delivery is waiting only for a Mark to commit, its message is neither counted as ready nor purged.
func TestMessagesAboutToBeDeliveredAreNotReady(t *testing.T) {
	for _, c := range []struct {
		name string
		ask  func(context.Context, *leader.Engine) (uint64, error)
	}{
		{"declare", func(ctx context.Context, e *leader.Engine) (uint64, error) {
			counts, err := e.Counts(ctx, q1)
			return counts.Ready, err
		}},
		{"purge", func(ctx context.Context, e *leader.Engine) (uint64, error) { return e.Purge(ctx, q1) }},
		{"delete", func(ctx context.Context, e *leader.Engine) (uint64, error) { return e.Seal(ctx, q1, false, false) }},
		{"delete if empty", func(ctx context.Context, e *leader.Engine) (uint64, error) { return e.Seal(ctx, q1, false, true) }},
	} {
		subtest(t, c.name, func(t *testing.T) {
			log := &slowLog{}
			r := newRig(t, leader.Config{Log: log})
			r.publish("1", "2")
			at, o := r.attach("a")
			log.hold(true)
			request(t, at, leader.Resumed{}, subscription(1, consumer(10)))
			want(t, "while the log is slow", o.take(), "1:subscribed <nil>")
			type result struct {
				n   uint64
				err error
			}
			results := make(chan result, 1)
			go func() {
				n, err := c.ask(t.Context(), r.engine)
				results <- result{n, err}
			}()
			synctest.Wait()
			log.hold(false)
			if got := <-results; got.n != 0 || got.err != nil {
				t.Errorf("%d ready, %v", got.n, got.err)
			}
			want(t, "then", o.take(), "1:1", "1:2")
		})
	}
}

// Pending dead-lettered messages are no longer part of the queue.
func TestPurgeLeavesDeadLetters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, queue.Settings{DeadLetters: true})
		r.router.hold()
		at, o := r.connect("a", subscription(1, consumer(1)))
		r.publish("1", "2")
		o.take()
		request(t, at, settle(1, 1, leader.Reject, 1, 1))
		want(t, "in flight", r.router.take(), "q1:1 rejected")
		if n, err := r.engine.Purge(t.Context(), q1); err != nil || n != 1 {
			t.Fatalf("Purge = %d, %v", n, err)
		}
		r.state(func(q *queue.Queue) {
			if q.Messages() != 0 || q.PendingDeadLetters() != 1 {
				t.Errorf("%d messages and %d dead letters are left, want 0 and 1", q.Messages(), q.PendingDeadLetters())
			}
		})
	})
}
