package leader

import (
	"math/bits"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// Details are statistics that are computed only when a single queue is requested.
type Details struct {
	Returns  Returns
	Latency  time.Duration // the group's latest commit latency; see Log
	Returned uint64        // ready messages that have been requeued
	// Priorities counts the ready messages by priority. It is nil if the queue has no priorities or is too long to
	// scan.
	Priorities map[uint8]uint64
	// NextRetry and LastRetry are the due times of the earliest and latest delayed retries. Both are zero if no retry is pending.
	NextRetry, LastRetry time.Time

	Stream *StreamDetails `json:",omitempty"` // nil unless the queue is a stream
}

// StreamDetails describes the storage of a stream.
type StreamDetails struct {
	First, Next uint64 // sequence numbers, as in StreamBounds
	Segments    int
}

// Returns is a histogram of messages by their number of requeues.
type Returns [len(ReturnBounds) + 1]uint64

// ReturnBounds are the inclusive upper bounds of the buckets of Returns. The last bucket is unbounded.
var ReturnBounds = [...]uint64{0, 1, 3, 7, 15}

// detailScanLimit is the maximum number of messages scanned for Details. The scan holds the state's lock.
const detailScanLimit = 1 << 14

// details scans the front of a queue, where the requeued messages are. The caller holds the state's lock.
func (t *statistics) details(sq *queue.Queue) Details {
	d := Details{Latency: t.log.Latency()}
	if sq.Settings().Stream {
		d.Stream = new(StreamDetails)
		d.Stream.First, _, d.Stream.Next = sq.Bounds()
		d.Stream.Segments, _, _ = sq.Archived()
	}
	if sq.Settings().MaxPriority > 0 {
		d.Priorities = make(map[uint8]uint64)
	}
	q := t.queues[sq.ID()]
	it, ok := sq.After(0)
	for n := 0; ok && n < detailScanLimit; it, ok = sq.After(it.Seq) {
		n++
		d.Returns[min(bits.Len32(it.Returned), len(ReturnBounds))]++
		if q != nil && q.msgs.Taken(it.Seq) {
			continue
		}
		if it.Returned > 0 {
			d.Returned++
		}
		if d.Priorities != nil {
			d.Priorities[it.Priority]++
		}
	}
	if ok { // the scan did not reach the end, so the counts are incomplete
		d.Priorities = nil
	}
	if q != nil {
		d.NextRetry, d.LastRetry = q.msgs.Delays()
	}
	return d
}
