package leader

import (
	"bytes"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// Modification holds the changes that a consumer makes when requeuing or rejecting a message. It requires cluster level 3.
type Modification struct {
	Annotations queue.Annotations // the complete new annotations, or empty for no change; immutable
	NotBefore   int64             // the earliest time of the next delivery in Unix milliseconds; 0: none
}

// modify adds a modification to the same control batch as the delivery's outcome, so that both are applied together.
// A repeated settlement has no effect, because its Span no longer matches a delivery. The result is true if the modification keeps the
// requeue from counting as a failed delivery.
func (e *Engine) modify(q *queueRuntime, seq uint64, a Outcome, m *Modification) (uncounted bool) {
	if (a != Requeue && a != Fail && a != Reject) || q.msgs.Pinned(seq) {
		return false
	}
	c := queue.Modify{Queue: q.id, Seq: seq, Annotations: m.Annotations, Uncounted: a == Requeue && !q.msgs.CountsReturns()}
	if a != Reject {
		c.NotBefore = min(max(m.NotBefore, 0), queue.MaxNotBefore)
	}
	if !e.control.Modify(c) {
		e.reportDroppedAnnotations(q)
	}
	return c.Uncounted
}

// modified runs after modifications and their requeues are committed. A redelivery time set by a consumer overrides the
// queue's retry policy.
func (e *Engine) modified(modifies []queue.Modify, answers []queue.Result) {
	for i, c := range modifies {
		q := e.queues[c.Queue]
		if q == nil {
			continue
		}
		if answers[i].Count == 0 && len(c.Annotations) > 0 {
			e.reportDroppedAnnotations(q)
		}
		if c.NotBefore != 0 {
			q.msgs.DelayUntil(c.Seq, time.UnixMilli(c.NotBefore))
		}
	}
}

// annotationWarnInterval is the minimum time between an engine's warnings about dropped annotations.
const annotationWarnInterval = time.Minute

// reportDroppedAnnotations logs a warning. The consumer cannot be notified, because a settlement has no response.
func (e *Engine) reportDroppedAnnotations(q *queueRuntime) {
	if e.cfg.DroppedAnnotations != nil {
		e.cfg.DroppedAnnotations.Add(1)
	}
	if now := time.Now(); now.Sub(e.annotationsWarned) > annotationWarnInterval {
		e.annotationsWarned = now
		e.cfg.Logger.Warn("annotation limit reached; messages are requeued or dead-lettered without their new annotations",
			"vhost", q.settings.VHost, "queue", q.settings.Name, "limit_bytes", queue.MaxQueueAnnotationBytes)
	}
}

// Equal reports whether two modifications have the same effect.
func (m Modification) Equal(other Modification) bool {
	return m.NotBefore == other.NotBefore && bytes.Equal(m.Annotations, other.Annotations)
}
