package core_test

import (
	"bytes"
	"context"
	"errors"
	"testing"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

// drain drains the consumer, expects the given bodies, and returns the unused credit.
func (f *fixture) drain(k *core.Consumer, bodies ...string) int {
	f.Helper()
	result := make(chan int, 1)
	k.Drain(func(unused int, _ uint64) { result <- unused })
	f.expect(bodies...)
	return <-result
}

func TestAckDoesNotReplenishCreditInExplicitCreditMode(t *testing.T) {
	for _, noAck := range []bool{false, true} {
		withQueue(t, nil, func(f *fixture) {
			f.put("a", "b")
			k := f.consume(core.ConsumeOptions{ExplicitCredit: true, NoAck: noAck})
			k.Start()
			f.expect()
			k.AddCredit(1)
			k.Settle(f.expect("a")[0].Tag, leader.Ack)
			f.expect()
			k.AddCredit(1 << 31)
			if unused := f.drain(k, "b"); unused != 1<<31-1 {
				f.Errorf("%d credits were unused", unused)
			}
			k.AddCredit(2)
			k.AddCredit(-1)
			f.put("c", "d")
			f.expect("c")
		})
	}
}

func TestDrainContinuesPastDiscardedMessages(t *testing.T) {
	for _, noAck := range []bool{false, true} {
		withQueue(t, nil, func(f *fixture) {
			f.put("a", "b", "c")
			k := f.consume(core.ConsumeOptions{ExplicitCredit: true, NoAck: noAck, DiscardUnselected: true, Arguments: map[string]any{core.FilterArgument: "FALSE"}})
			k.Start()
			k.AddCredit(1)
			unused := f.drain(k)
			if ready, _, _ := f.backend.Counts(f.ctx, k.Queue.ID); unused != 1 || ready != 0 {
				f.Errorf("%d credits were unused with %d messages left", unused, ready)
			}
			if n := f.backend.Skipped("/", k.Queue.Name); n != 3 {
				f.Errorf("%d messages were counted as skipped, want 3", n)
			}
		})
	}
}

func TestModifyMergesAnnotationsWithinTheLimit(t *testing.T) {
	withQueue(t, nil, func(f *fixture) {
		f.put("m")
		k := f.consume(core.ConsumeOptions{})
		k.Start()
		half := make([]byte, queue.MaxAnnotationBytes/2)
		first, second := queue.Annotations(nil).Append([]byte("x-a"), half), queue.Annotations(nil).Append([]byte("x-b"), nil)
		d := f.expect("m")[0]
		for _, a := range []queue.Annotations{first, second} {
			if err := k.Modify(d.Tag, leader.Requeue, a, 0); err != nil {
				f.Fatal(err)
			}
			d = f.expect("m")[0]
		}
		if !bytes.Equal(d.Message.Extensions.Annotations(), first.Merge(second)) || d.Failed != 0 {
			f.Errorf("%d bytes of annotations after %d failed deliveries", len(d.Message.Extensions.Annotations()), d.Failed)
		}
		if err := k.Modify(d.Tag, leader.Fail, queue.Annotations(nil).Append([]byte("x-c"), half), 0); err == nil || !k.IsUnacked(d.Tag) {
			f.Errorf("beyond the limit: %v", err)
		}
	})
}

func TestModifiedOutcomeIsAppliedAfterEarlierRequeues(t *testing.T) {
	withQueue(t, nil, func(f *fixture) {
		f.put("a", "b")
		k := f.consume(core.ConsumeOptions{})
		k.Start()
		ds := f.expect("a", "b")
		k.Settle(ds[0].Tag, leader.Fail)
		if err := k.Modify(ds[1].Tag, leader.Requeue, nil, 0); err != nil {
			f.Fatal(err)
		}
		f.expect("a", "b")
	})
}

func TestModifyFailsWhileTooManyAnnotationBytesAreUncommitted(t *testing.T) {
	withQueue(t, nil, func(f *fixture) {
		f.put("m")
		k := f.consume(core.ConsumeOptions{})
		k.Start()
		f.backend.OnSettled = func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
		large := queue.Annotations(nil).Append([]byte("x-a"), make([]byte, queue.MaxAnnotationBytes-6))
		for range queue.MaxQueueAnnotationBytes / len(large) {
			d := f.expect("m")[0]
			d.Discard()
			if err := k.Modify(d.Tag, leader.Requeue, large, 0); err != nil {
				f.Fatal(err)
			}
		}
		tag := f.expect("m")[0].Tag
		if err := k.Modify(tag, leader.Requeue, large, 0); !errors.Is(err, leader.ErrUnavailable) || !k.IsUnacked(tag) {
			f.Fatalf("without commits: %v", err)
		}
		f.backend.OnSettled = nil
		if err := k.Modify(tag, leader.Requeue, large, 0); err != nil {
			f.Errorf("after the commits: %v", err)
		}
	})
}

func TestUncommittedAnnotationBytesAreTrackedPerConsumer(t *testing.T) {
	withQueue(t, nil, func(f *fixture) {
		f.put("m")
		large := queue.Annotations(nil).Append([]byte("x-a"), make([]byte, queue.MaxAnnotationBytes-6))
		modify := func(k *core.Consumer) error {
			k.AddCredit(1)
			d := f.expect("m")[0]
			d.Discard()
			return k.Modify(d.Tag, leader.Requeue, large, 0)
		}
		slow, healthy := f.consume(core.ConsumeOptions{ExplicitCredit: true}), f.consume(core.ConsumeOptions{ExplicitCredit: true})
		slow.Start()
		healthy.Start()
		for range queue.MaxQueueAnnotationBytes / len(large) {
			if err := modify(slow); err != nil {
				f.Fatal(err)
			}
		}
		if err := modify(healthy); err != nil {
			f.Fatal(err)
		}
		f.backend.OnSettled = func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
		if err := modify(slow); !errors.Is(err, leader.ErrUnavailable) {
			f.Errorf("without commits: %v", err)
		}
		f.backend.OnSettled = nil
	})
}
