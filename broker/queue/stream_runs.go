package queue

import "iter"

// StreamRun is a range of consecutive messages of a stream that are in one log entry, with consecutive ordinals.
type StreamRun struct {
	Ref   Ref    // address of the first message
	First uint64 // sequence number of the first message
	Count uint32
	Bytes uint32 // total body size; an estimate if part of the run was lost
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
		from := x.settled.nextMissing(uint32(seq - x.base))
		first, count = x.base+uint64(from), x.settled.next(from, uint32(r.last()-x.base)+1)-from
	}
	return StreamRun{
		Ref: Ref{Index: r.index, Ordinal: r.ordinal + uint32(first-r.first)}, First: first, Count: count,
		Bytes: uint32(uint64(r.bytes) * uint64(count) / uint64(r.live)), At: r.at,
	}
}

// Bounds returns the sequence numbers of the stream's oldest message, of the first message of its newest chunk, and of the next message. If
// the stream is empty, first equals next, and lastChunk is 0.
func (q *Queue) Bounds() (first, lastChunk, next uint64) {
	switch files := q.streamOrEmpty().archive.files; {
	case len(q.chunks) > 0:
		lastChunk = q.lastRun().first
	case len(files) > 0:
		lastChunk = files[len(files)-1].lastChunk
	}
	return q.First(), lastChunk, q.next
}

// MessagesFrom counts the stream's messages with sequence numbers of at least seq. The cost is O(1) unless the stream has a gap.
func (q *Queue) MessagesFrom(seq uint64) uint64 {
	first := q.First()
	if q.Messages() == q.next-first {
		return q.next - min(max(seq, first), q.next)
	}
	rest := Range{seq, q.next - 1}
	return q.streamOrEmpty().archive.live(rest) + q.live(rest)
}

// runCount returns the number of runs in O(1). It is too high if runs were removed from the middle of the list.
func (l *list) runCount() int {
	switch n := len(l.chunks); n {
	case 0:
		return 0
	case 1:
		return l.chunks[0].size()
	default:
		return l.chunks[0].size() + (n-2)*chunkRuns + l.chunks[n-1].size()
	}
}
