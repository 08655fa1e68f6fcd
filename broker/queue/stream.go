package queue

import (
	"iter"
	"time"
)

// Head is the oldest part of a stream, which retention removes at once. It corresponds to a segment in RabbitMQ, and may span several of
// Warren's segment files.
//
// Its end is computed from the stream's oldest message, so Warren can keep one more segment than RabbitMQ.
type Head struct {
	Last   uint64    // sequence number of the segment's last message
	Bytes  uint64    // size, as in Queue.Bytes
	Newest time.Time // latest append time among the segment's log entries
}

// headRuns is the maximum number of entries in a Head. It equals RabbitMQ's limit on chunks per segment.
const headRuns = 256_000

// Head returns the stream's oldest part. It consists of whole segment files and whole runs, so it never splits a sub-batch. It ends when it
// reaches the given size or headRuns runs. Head returns false if that part is the whole stream, because the newest part always counts
// as incomplete. The cost is O(files and runs in the part), or O(1) if the stream is too short to fill one.
func (q *Queue) Head(bytes uint64) (h Head, ok bool) {
	a := &q.streamOrEmpty().archive
	if q.Bytes() <= bytes && a.Runs()+uint64(q.kinds.runs()) <= headRuns {
		return h, false
	}
	runs, last := uint64(0), q.Last()
	for i := range a.Files() {
		f := &a.Files()[i]
		h.add(f.Last, f.Bytes, f.Newest)
		runs += f.Runs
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
	if files := q.streamOrEmpty().archive.Files(); len(files) > 0 {
		return files[0].First
	}
	return q.firstInLog()
}

// Last returns the sequence number of the newest message, or 0 if the queue is empty. Unused sequence numbers may follow it.
func (q *Queue) Last() uint64 {
	if len(q.chunks) > 0 {
		return q.lastRun().last()
	}
	if files := q.streamOrEmpty().archive.Files(); len(files) > 0 {
		return files[len(files)-1].Last
	}
	return 0
}

// Unused returns the number of sequence numbers before NextSeq that follow the stream's newest message, or all of them if it is empty. A
// forced recovery, a copy from RabbitMQ and a loss can each leave such a gap.
func (q *Queue) Unused() uint64 {
	last := q.Last()
	if len(q.chunks) > 0 {
		for r := range q.Runs(q.lastRun().first) { // the end of the last run may be lost
			last = r.Next() - 1
		}
	}
	return q.next - 1 - last
}

func (q *Queue) firstInLog() uint64 {
	if len(q.chunks) == 0 {
		return q.next
	}
	return q.chunks[0].head().first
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

// StreamRun is a range of consecutive messages of a stream that are in one log entry, with consecutive ordinals.
type StreamRun struct {
	Ref   Ref    // address of the first message
	First uint64 // sequence number of the first message
	Count uint32
	Bytes uint32 // size, as in Queue.Bytes; an estimate if part of the run was lost
	At    int64  // append time, in Unix nanoseconds
}

// Next returns the sequence number that follows the run.
func (r StreamRun) Next() uint64 { return r.First + uint64(r.Count) }

// From returns the part of the run that starts at seq, or the whole run if it starts later. The run must not end before seq.
func (r StreamRun) From(seq uint64) StreamRun {
	if seq <= r.First {
		return r
	}
	skipped := uint32(seq - r.First)
	r.Bytes -= uint32(uint64(r.Bytes) * uint64(skipped) / uint64(r.Count))
	r.Ref.Ordinal, r.First, r.Count = r.Ref.Ordinal+skipped, seq, r.Count-skipped
	return r
}

// Runs yields the stream's runs in the log that end at or after seq, in order. The first one may start before seq. Messages in segments
// have no runs, and precede all runs. The state must not change during the iteration.
func (q *Queue) Runs(seq uint64) iter.Seq[StreamRun] {
	return func(yield func(StreamRun) bool) {
		if !q.seek(seq, &q.read) {
			return
		}
		for p := q.read; p.chunk < len(q.chunks); p = q.nextPosition(p) {
			c := q.at(p.chunk)
			r, x := c.runs[p.run], c.extra(p.run)
			for first := r.first; first <= r.last(); {
				part := r.intactPart(x, first)
				first = part.Next()
				if first > seq && !yield(part) {
					return
				}
			}
		}
	}
}

// intactPart returns the first range of unsettled messages at or after seq. In a stream, only a loss leaves a hole in a run.
func (r *run) intactPart(x *extra, seq uint64) StreamRun {
	first, count := r.first, r.count
	if r.live < r.count {
		from := x.settled.NextMissing(uint32(seq - x.base))
		first, count = x.base+uint64(from), x.settled.Next(from, uint32(r.last()-x.base)+1)-from
	}
	return StreamRun{
		Ref: Ref{Index: r.index, Ordinal: r.ordinal + uint32(first-r.first)}, First: first, Count: count,
		Bytes: uint32(uint64(r.bytes) * uint64(count) / uint64(r.live)), At: r.at,
	}
}

// Bounds returns the sequence numbers of the stream's oldest message, of the first message of its newest chunk, and of the next message. If
// the stream is empty, first equals next, and lastChunk is 0.
func (q *Queue) Bounds() (first, lastChunk, next uint64) {
	switch files := q.streamOrEmpty().archive.Files(); {
	case len(q.chunks) > 0:
		lastChunk = q.lastRun().first
	case len(files) > 0:
		lastChunk = files[len(files)-1].LastChunk
	}
	return q.First(), lastChunk, q.next
}

// MessagesFrom counts the stream's messages with sequence numbers of at least seq. The cost is O(1) unless the stream has a gap.
func (q *Queue) MessagesFrom(seq uint64) uint64 {
	first := q.First()
	if q.Messages() == q.next-first {
		return q.next - min(max(seq, first), q.next)
	}
	rest := Range{First: seq, Last: q.next - 1}
	return q.streamOrEmpty().archive.Live(rest) + q.live(rest)
}

// Distance returns the number of sequence numbers in [from, to), without those that forced recoveries have skipped.
func Distance(from, to uint64) uint64 {
	if to <= from {
		return 0
	}
	return withoutEpoch(to) - min(withoutEpoch(from), withoutEpoch(to))
}

// RemovedBetween returns the number of messages in [from, to) that retention has removed from a stream. The state does not record which
// sequence numbers before the oldest message were unused, so the result is an upper bound for a copied or restored stream with gaps.
func (s *State) RemovedBetween(id ID, from, to uint64) uint64 {
	q := s.Queue(id)
	if q == nil {
		return 0
	}
	n := Distance(from, min(to, q.First()))
	if _, lost := s.losses[id]; s.freeze.Epoch > 0 && !lost && from < to {
		// A copy can keep older messages, before those that its source's retention removed.
		n = Distance(from, min(to, q.next))
		n -= min(n, q.MessagesFrom(from)-q.MessagesFrom(to))
	}
	if n > 0 && s.KeepsLedgers() { // a copied stream may begin at any offset
		ledger := q.Ledger()
		removed := ledger.Count(DiscardedRetention)
		// The ledger of a restored stream lacks the removals before its backup. A reader at 1 may have subscribed before the restore.
		if p := q.RestoreProgress(); p.Numbered && p.Copied == 0 && from > 1 {
			offsets := Distance(1, q.next)
			removed += offsets - min(offsets, ledger.Count(CountStored))
		}
		n = min(n, removed)
	}
	return n
}
