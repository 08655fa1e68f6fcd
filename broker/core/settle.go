package core

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/warrenmq/warren/broker/core/unacked"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/errcode"
	"github.com/warrenmq/warren/internal/xmaps"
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

// Modify requeues or rejects one delivery, and merges annotations into the message. The outcome must be leader.Reject, leader.Fail or
// leader.Requeue, which here never counts as a failed delivery. A requeued message is held back until notBefore (Unix milliseconds).
//
// An unknown tag is ignored. After an error, the delivery is still unacknowledged. For a stream consumer or a queue browser, Modify is the
// same as Settle. Modify can block for up to CallTimeout (see limitAnnotations).
func (k *Consumer) Modify(tag uint64, outcome leader.Outcome, annotations queue.Annotations, notBefore int64) error {
	unchanged := len(annotations) == 0 && notBefore <= 0
	if k.start.From != 0 || (unchanged && (outcome != leader.Requeue || k.Queue.Type() == "quorum")) {
		k.Settle(tag, outcome)
		return nil
	}
	s := k.session
	if err := s.c.view(func(t *topology.Topology) error { return t.RequireLevel(level.Third, "modifying a message") }); err != nil {
		return err
	}
	m := leader.Modification{NotBefore: notBefore}
	if len(annotations) > 0 {
		k.mu.Lock()
		older := k.annotations[tag]
		k.mu.Unlock()
		size := len(annotations)
		if size <= queue.MaxAnnotationBytes {
			m.Annotations = older.Merge(annotations)
			size = len(m.Annotations)
		}
		if size > queue.MaxAnnotationBytes {
			return errcode.TooLarge.Wrap(errorf(PreconditionFailed, "message annotations of %d bytes are larger than the maximum of %d",
				size, queue.MaxAnnotationBytes))
		}
		if err := k.limitAnnotations(size); err != nil {
			return err
		}
	}
	k.flush() // send buffered settlements first, so that requeues stay in order
	k.mu.Lock()
	e, ok := k.unacked.Take(tag)
	k.mu.Unlock()
	if ok {
		k.sub.Modify(outcome, e.Seq, m)
		s.noteSettlement(k.Queue.ID, k.sub, outcome)
		k.refill()
	}
	return nil
}

// limitAnnotations bounds the memory held by uncommitted annotations, which could be huge because a client can annotate a million
// deliveries with one outcome. Each time the consumer or its client has sent queue.MaxQueueAnnotationBytes of annotations, limitAnnotations
// waits for the consumer's settlements to commit.
func (k *Consumer) limitAnnotations(size int) error {
	c := k.session.c
	if max(c.annotationBytes, k.annotationBytes)+size > queue.MaxQueueAnnotationBytes {
		ctx, cancel := c.CallContext(context.Background())
		defer cancel()
		if err := k.sub.Settled(ctx); err != nil {
			return &Error{Kind: ResourceError, Cause: unavailable(err), Text: fmt.Sprintf(
				"message not modified: queue '%s' has not stored earlier annotations within %v; try again later", k.Queue.Name, c.cfg.CallTimeout)}
		}
		c.annotationBytes, k.annotationBytes = 0, 0
	}
	c.annotationBytes += size
	k.annotationBytes += size
	return nil
}

// keepAnnotations saves the annotations of an unacknowledged delivery, so that Modify can merge and check them.
// Entries for settled deliveries are removed later in bulk, to keep settling cheap. The caller holds k.mu.
func (k *Consumer) keepAnnotations(d *Delivery) {
	a := d.Message.Extensions.Annotations()
	if len(a) == 0 || k.start.From != 0 {
		return
	}
	if len(k.annotations) > 2*k.unacked.Len() {
		maps.DeleteFunc(k.annotations, func(tag uint64, _ queue.Annotations) bool { return !k.unacked.Has(tag) })
	}
	xmaps.Put(&k.annotations, d.Tag, bytes.Clone(a)) // without a copy, the slice would keep a whole batch of deliveries in memory
}

// ExtendTimeout is the pseudo-queue to which an AMQP 0-9-1 or STOMP client sends a delivery's identifier to extend the consumer timeout.
// No real queue can have this name, because the prefix "amq." is reserved.
const ExtendTimeout = "amq.warren.extend-timeout"

// Extension is a consumer's latest extension of the consumer timeout. The zero value extends nothing.
//
// An extension covers all of the consumer's deliveries, because prefetched messages wait behind the long job. A later delivery therefore
// never has an earlier deadline, which keeps timeouts in the order that message groups need.
type Extension struct {
	at    time.Duration // on the clock of Client.AckTime
	limit time.Duration // the queue's consumer-timeout-max at that time
}

// Deadline returns when a delivery times out. delivered and the result are on the clock of Client.AckTime.
func (e Extension) Deadline(delivered, timeout time.Duration) time.Duration {
	return max(delivered+timeout, min(e.at+timeout, delivered+e.limit))
}

// NewExtension returns an extension that starts now, for a consumer with the given timeout. It fails if the queue's current settings do
// not allow one. A consumer without a timeout needs no permission. The caller must not hold a lock.
func (s *Session) NewExtension(id queue.ID, timeout time.Duration) (e Extension, err error) {
	s.c.cfg.Definitions.View(func(t *topology.Topology) {
		q := t.QueueByID(id)
		if q == nil {
			err = errorf(PreconditionFailed, "cannot extend the consumer timeout: the queue was deleted")
			return
		}
		e = Extension{at: s.c.AckTime(), limit: milliseconds(t.Settings(q).Controls.ConsumerTimeoutMax.N)}
		if timeout > 0 && e.limit <= timeout {
			err = errorf(PreconditionFailed, "cannot extend the consumer timeout: set consumer-timeout-max above %d ms for %v",
				timeout.Milliseconds(), errcode.Queue(q.VHost, q.Name))
		}
	})
	return e, err
}

// Extend restarts the consumer timeout of all unacknowledged deliveries, within the queue's consumer-timeout-max.
func (k *Consumer) Extend() error {
	e, err := k.session.NewExtension(k.Queue.ID, k.CurrentTimeout())
	if err != nil {
		return err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.extension = e
	return nil
}
