package queue

import "time"

// Head is the oldest segment of a stream. As in RabbitMQ, retention removes whole segments.
type Head struct {
	Last   uint64    // sequence number of the segment's last message
	Bytes  uint64    // total body size
	Newest time.Time // latest append time among the segment's log entries
}

// headRuns is the maximum number of entries in a Head. It equals RabbitMQ's limit on chunks per segment.
const headRuns = 256_000

// Head returns the stream's oldest segment. A segment consists of whole log entries, and ends when it reaches the given body size or
// headRuns entries. Head returns false if the stream has only one segment, because the newest segment always counts as incomplete. The cost
// is O(entries in the segment), or O(1) if the stream is too short to fill a segment.
func (q *Queue) Head(bytes uint64) (h Head, ok bool) {
	if q.bytes <= bytes && len(q.chunks)*chunkRuns <= headRuns {
		return h, false
	}
	runs, last := 0, q.next-1
	for n := range q.chunks {
		c := q.at(n)
		for i := range c.runs {
			r := &c.runs[i]
			h.Last, h.Bytes = r.last(), h.Bytes+uint64(r.bytes)
			if at := time.Unix(0, r.at); at.After(h.Newest) { // leaders' clocks differ, so the last entry may not be the newest
				h.Newest = at
			}
			runs++
			if h.Bytes >= bytes || runs == headRuns {
				return h, h.Last < last
			}
		}
	}
	return Head{}, false
}

// First returns the sequence number of the oldest message, or NextSeq if the queue is empty.
func (q *Queue) First() uint64 {
	if len(q.chunks) == 0 {
		return q.next
	}
	return q.at(0).runs[0].first
}

// Since returns the sequence number of the first message appended at or after t, or NextSeq if there is no such message. It scans linearly,
// because clock skew between leaders can put timestamps out of order.
func (q *Queue) Since(t time.Time) uint64 {
	for n, c := range q.chunks {
		if c.packed != nil && time.Unix(0, c.packed.newest).Before(t) {
			continue
		}
		c = q.at(n)
		for i := range c.runs {
			if !time.Unix(0, c.runs[i].at).Before(t) {
				return c.runs[i].first
			}
		}
	}
	return q.next
}

// List finds up to n messages with sequence numbers above seq, and appends them to items.
func (q *Queue) List(items []Item, seq uint64, n int) []Item {
	for range n {
		it, ok := q.After(seq)
		if !ok {
			break
		}
		items = append(items, it)
		seq = it.Seq
	}
	return items
}
