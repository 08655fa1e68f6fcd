package queue

import "time"

// Head is the oldest part of a stream, which retention removes at once. It corresponds to a segment in RabbitMQ, and may span several of
// Warren's segment files.
type Head struct {
	Last   uint64    // sequence number of the segment's last message
	Bytes  uint64    // total body size
	Newest time.Time // latest append time among the segment's log entries
}

// headRuns is the maximum number of entries in a Head. It equals RabbitMQ's limit on chunks per segment.
const headRuns = 256_000

// Head returns the stream's oldest part. It consists of whole segment files and whole runs, so it never splits a sub-batch. It ends when it
// reaches the given body size or headRuns runs. Head returns false if that part is the whole stream, because the newest part always counts
// as incomplete. The cost is O(files and runs in the part), or O(1) if the stream is too short to fill one.
func (q *Queue) Head(bytes uint64) (h Head, ok bool) {
	a := &q.streamOrEmpty().archive
	if q.Bytes() <= bytes && a.runs+uint64(q.runCount()) <= headRuns {
		return h, false
	}
	runs, last := uint64(0), q.Last()
	for i := range a.files {
		f := &a.files[i]
		h.add(f.Last, f.Bytes, f.Newest)
		runs += f.runs
		if h.Bytes >= bytes || runs >= headRuns {
			return h, h.Last < last
		}
	}
	for n := range q.chunks {
		c := q.at(n)
		for i := range c.runs {
			r := &c.runs[i]
			h.add(r.last(), uint64(r.bytes), r.at)
			runs++
			if h.Bytes >= bytes || runs == headRuns {
				return h, h.Last < last
			}
		}
	}
	return Head{}, false
}

func (h *Head) add(last, bytes uint64, newest int64) {
	h.Last, h.Bytes = last, h.Bytes+bytes
	if at := time.Unix(0, newest); at.After(h.Newest) { // leaders' clocks differ, so the last entry may not be the newest
		h.Newest = at
	}
}

// First returns the sequence number of the oldest message, or NextSeq if the queue is empty.
func (q *Queue) First() uint64 {
	if files := q.streamOrEmpty().archive.files; len(files) > 0 {
		return files[0].First
	}
	return q.firstInLog()
}

// Last returns the sequence number of the newest message, or 0 if the queue is empty. Unused sequence numbers may follow it.
func (q *Queue) Last() uint64 {
	if len(q.chunks) > 0 {
		return q.lastRun().last()
	}
	if files := q.streamOrEmpty().archive.files; len(files) > 0 {
		return files[len(files)-1].Last
	}
	return 0
}

func (q *Queue) firstInLog() uint64 {
	if len(q.chunks) == 0 {
		return q.next
	}
	return q.at(0).runs[0].first
}

// Since returns the sequence number of the first message appended at or after t, or NextSeq if there is no such message. It scans linearly,
// because clock skew between leaders can put timestamps out of order. If that message is in a segment, Since returns the segment's first
// message, because only the file has the exact times.
func (q *Queue) Since(t time.Time) uint64 {
	for s := range q.Segments(0) {
		if !time.Unix(0, s.Newest).Before(t) {
			return s.First
		}
	}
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
