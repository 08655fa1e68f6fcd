package tracker

import (
	"github.com/warrenmq/warren/broker/leader/internal/seqs"
	"github.com/warrenmq/warren/broker/queue"
)

// defaultSegment is RabbitMQ's stream-max-segment-size-bytes.
const defaultSegment = 500_000_000

// head caches the oldest part of a stream, so that a check costs O(1). A segment file that is committed later may reach beyond the cached
// part. A Purge then keeps that file, and the next head includes it.
type head struct {
	queue.Head
	known    bool
	trimming bool // a Purge of the head is in flight
}

// EnforceRetention removes a stream's oldest part (see queue.Head) in two cases: the remaining parts alone reach the size limit, or every
// message in the part exceeds the maximum age. At least one log entry always remains.
func (q *Queue) EnforceRetention() {
	s := q.settings
	if q.head.trimming || (!s.MaxLengthBytes.Set && !s.MaxAge.Set) {
		return
	}
	segment := int64(defaultSegment)
	if s.SegmentBytes.Set {
		segment = max(s.SegmentBytes.N, 0)
	}
	var rest uint64
	q.env.Store.With(q.id, func(sq *queue.Queue) {
		if !q.head.known {
			q.head.Head, q.head.known = sq.Head(uint64(segment))
		}
		rest = seqs.Minus(sq.Bytes(), q.head.Bytes)
	})
	if !q.head.known {
		return
	}
	if !s.MaxLengthBytes.Set || rest < uint64(max(s.MaxLengthBytes.N, 1)) {
		if !s.MaxAge.Set {
			return
		}
		if left := q.until(q.head.Newest.Add(Milliseconds(s.MaxAge))); left > 0 {
			q.host.ScheduleIn(left)
			return
		}
	}
	if !q.host.SettingsCurrent() {
		return
	}
	q.head.trimming = true
	q.env.Batch.Submit(queue.Purge{Queue: q.id, Through: q.head.Last}, func(a queue.Result) {
		q.head = head{}
		q.settled += a.Count
		q.host.Schedule()
	})
}
