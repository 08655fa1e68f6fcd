package core

import (
	"bytes"
	"context"
	"fmt"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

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
			return errorf(PreconditionFailed, "message annotations of %d bytes are larger than the maximum of %d", size, queue.MaxAnnotationBytes)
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
	if k.annotations == nil {
		k.annotations = make(map[uint64]queue.Annotations)
	}
	if len(k.annotations) > 2*k.unacked.Len() {
		for tag := range k.annotations {
			if !k.unacked.Has(tag) {
				delete(k.annotations, tag)
			}
		}
	}
	k.annotations[d.Tag] = bytes.Clone(a) // without a copy, the slice would keep a whole batch of deliveries in memory
}
