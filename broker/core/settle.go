package core

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/warrenmq/warren/broker/core/unacked"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
)

// ErrAckTimeout means that a Consumer was canceled because a delivery stayed unacknowledged for too long.
var ErrAckTimeout = errors.New("delivery acknowledgement timed out")

// Settle acknowledges, rejects or requeues one delivery. It returns false if no unacknowledged delivery has this tag. Settlements are
// buffered until Client.Flush.
func (k *Consumer) Settle(tag uint64, outcome leader.Outcome) bool {
	k.beginGathering(outcome)
	k.mu.Lock()
	defer k.mu.Unlock()
	e, ok := k.unacked.Take(tag)
	if ok {
		k.gather(e)
	}
	return ok
}

// SettleThrough settles all of the consumer's deliveries up to and including tag, or all of them if tag is 0. See Settle.
func (k *Consumer) SettleThrough(tag uint64, outcome leader.Outcome) bool {
	k.beginGathering(outcome)
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.unacked.TakeThrough(tag, k.gather)
}

func (k *Consumer) beginGathering(outcome leader.Outcome) {
	if k.outcome != outcome {
		k.flush()
		k.outcome = outcome
	}
}

func (k *Consumer) gather(e unacked.Entry[Consumer]) {
	s := k.session
	if len(k.gathered) == 0 {
		s.c.settling = append(s.c.settling, k)
	}
	k.gathered = unacked.AppendSeq(k.gathered, e.Seq)
	if k.outcome == leader.Ack && !k.Browse {
		s.CountAck(k.Type)
	}
}

func (k *Consumer) flush() {
	if len(k.gathered) > 0 {
		k.session.Settle(k.Queue.ID, k.sub, k.outcome, unacked.Normalize(k.gathered))
		k.gathered = nil
		k.refill()
	}
}

// SettleNow is like Settle, but does not buffer, and any goroutine may call it. Unknown tags are ignored.
func (k *Consumer) SettleNow(outcome leader.Outcome, tags ...uint64) {
	var ranges []queue.Range
	settled := 0
	k.mu.Lock()
	for _, tag := range tags {
		if e, ok := k.unacked.Take(tag); ok {
			ranges = unacked.AppendSeq(ranges, e.Seq)
			settled++
		}
	}
	k.mu.Unlock()
	if settled == 0 {
		return
	}
	k.sub.Settle(outcome, unacked.Normalize(ranges))
	k.refill()
	if outcome == leader.Ack && !k.Browse && !k.Presettled {
		k.session.Count(k.Type, stats.Ack, settled)
	}
}

// Settled waits until the settlements already sent to the queue are committed. Any goroutine may call it.
func (k *Consumer) Settled(ctx context.Context) error { return k.sub.Settled(ctx) }

// Unacked returns the number of unacknowledged deliveries. Any goroutine may call it.
func (k *Consumer) Unacked() int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.unacked.Len()
}

// IsUnacked reports whether the delivery with this tag is unacknowledged. Any goroutine may call it.
func (k *Consumer) IsUnacked(tag uint64) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.unacked.Has(tag)
}

// track records deliveries as unacknowledged.
func (k *Consumer) track(ds []Delivery) {
	now := k.clock()
	k.mu.Lock()
	for i := range ds {
		k.unacked.Add(ds[i].Tag, ds[i].Seq, k, now)
		k.keepAnnotations(&ds[i])
	}
	if !k.ExplicitCredit {
		k.granted -= len(ds)
	}
	if timeout := k.CurrentTimeout(); timeout > 0 && !k.timing {
		k.setTimer(timeout)
	}
	k.mu.Unlock()
	if k.Prefetch == 0 && !k.ExplicitCredit {
		k.refill()
	}
}

// refill tops up the consumer's message credit.
func (k *Consumer) refill() {
	if k.ExplicitCredit {
		k.syncCredit()
		return
	}
	k.mu.Lock()
	want := k.Credit(k.unacked.Len())
	more := want - k.granted
	if k.ended || more <= 0 || (want == OpenCredit && more < OpenCredit/2) {
		more = 0
	}
	k.granted += more
	k.mu.Unlock()
	if more > 0 {
		k.sub.Credit(more, 0)
	}
}

func (k *Consumer) clock() int64 { return int64(k.session.c.AckTime()) }

// WatchTimeout makes an ack timeout call requeue instead of canceling the consumer. requeue should requeue the overdue deliveries, or
// return false to have the consumer canceled after all. It is called repeatedly while deliveries are overdue, and must follow the rules for
// Sink methods. Call WatchTimeout before Start.
func (k *Consumer) WatchTimeout(requeue func() bool) { k.requeueOverdue = requeue }

// setTimer makes checkTimeout run after d. The caller holds k.mu.
func (k *Consumer) setTimer(d time.Duration) {
	k.timing = true
	if k.timer == nil {
		k.timer = time.AfterFunc(d, k.checkTimeout)
	} else {
		k.timer.Reset(d)
	}
}

// rescheduleTimeout applies a timeout that may have changed to the unacknowledged deliveries.
func (k *Consumer) rescheduleTimeout() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.timing || k.unacked.Len() > 0 {
		k.setTimer(0)
	}
}

func (k *Consumer) checkTimeout() {
	k.checking.Lock()
	defer k.checking.Unlock()
	k.RefreshSettings() // the client's goroutine may be too busy to have seen a change
	for k.expireOldest() {
	}
}

// expireOldest handles the timeout of the oldest delivery, or sets the timer for it. It returns true if it has requeued deliveries.
func (k *Consumer) expireOldest() (requeued bool) {
	overdue := false
	k.mu.Lock()
	k.timing = false
	timeout := k.CurrentTimeout()
	for oldest := range k.unacked.All() {
		if timeout == 0 {
			break
		}
		if left := k.session.c.ackClock.Until(k.extension.Deadline(time.Duration(oldest.At), timeout)); left > 0 {
			k.setTimer(left)
		} else {
			overdue = true
		}
		break
	}
	k.mu.Unlock()
	if overdue && k.currentQueue() != nil {
		k.CountAckTimeout()
	}
	if overdue && k.requeueOverdue != nil {
		k.notify(func() { requeued = k.requeueOverdue() })
		if requeued {
			k.session.Logger().Warn("deliveries requeued: acknowledgement timed out", "consumer", k.Tag, "timeout", timeout.Milliseconds())
			return true
		}
	}
	if overdue && k.currentQueue() != nil { // ignore the timeout if the queue was deleted, since there is nothing left to requeue
		k.session.Logger().Warn("consumer cancelled: delivery acknowledgement timed out", "consumer", k.Tag, "timeout", timeout.Milliseconds())
		k.abort(&Error{Kind: PreconditionFailed, Cause: ErrAckTimeout, Text: fmt.Sprintf(
			"delivery acknowledgement for queue '%s' timed out. Timeout value used: %d ms", k.Queue.Name, timeout.Milliseconds())})
	}
	return false
}
