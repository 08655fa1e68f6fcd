package queue

import (
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue/internal/archive"
	"github.com/warrenmq/warren/internal/varint"
)

// CloseSegment starts a pending segment, which reaches from the stream's oldest message in the log to Last. A stream has at most one. The
// state abandons it if one of its messages is removed, and in a forced recovery. The state's level decides the file's format, so a segment
// that is pending when the level is raised keeps its format.
//
// Result.Status is Applied, or Repeated if the same segment is already pending. In both cases, Result.Seq is the segment's number. The
// status is Stale if another segment is pending, if the range is too long, or if Last is not the end of a run.
type CloseSegment struct {
	Queue ID
	Last  uint64
}

// CommitSegment replaces the runs of a pending segment with a Segment, after a majority of the replicas has synced the file. Result.Status
// is Applied, Repeated if the segment is already committed, or Stale if it was abandoned or removed.
type CommitSegment struct {
	Queue          ID
	Number         uint64
	Size, Checksum uint64
}

func (CloseSegment) command()  {}
func (CommitSegment) command() {}

// Level returns the lowest level that supports the command.
func (CloseSegment) Level() uint64 { return level.Fourth }

// Level returns the lowest level that supports the command.
func (CommitSegment) Level() uint64 { return level.Fourth }

func (c CloseSegment) stream() ID  { return c.Queue }
func (c CommitSegment) stream() ID { return c.Queue }

func (c CloseSegment) appendTo(dst []byte) []byte {
	return appendU64s(appendTag(dst, tagCloseSegment, c.Queue), c.Last)
}

func (c CommitSegment) appendTo(dst []byte) []byte {
	return appendU64s(appendTag(dst, tagCommitSegment, c.Queue), c.Number, c.Size, c.Checksum)
}

// SegmentLimits determine when a stream's oldest runs are copied to a segment file. Sizes are as in Queue.Bytes.
type SegmentLimits struct {
	Bytes    uint64        // a segment ends with the run that reaches this size, or the stream's own segment size if that is lower
	MinBytes uint64        // lower limit for the stream's own segment size, and for a segment that is closed because of its age
	Runs     int           // the most runs in a segment
	Age      time.Duration // age of the oldest run at which a segment is closed
}

// DefaultSegmentLimits returns the limits that a broker uses.
func DefaultSegmentLimits() SegmentLimits {
	return SegmentLimits{Bytes: 64 << 20, MinBytes: 1 << 20, Runs: 65_536, Age: time.Hour}
}

// DueSegments yields the next boundary of each stream that has one, in no particular order. It visits only queues that hold messages.
func (s *State) DueSegments(limits SegmentLimits, now time.Time) iter.Seq[CloseSegment] {
	return func(yield func(CloseSegment) bool) {
		for _, q := range s.holding {
			c, due := q.NextBoundary(limits, now)
			if due && !yield(c) {
				return
			}
		}
	}
}

// NextBoundary returns the command that closes the stream's next segment, if one is due. The cost is O(1) if no
// segment is due, and O(runs in the segment) otherwise. The caller must check that the cluster is at level 4.
func (q *Queue) NextBoundary(limits SegmentLimits, now time.Time) (c CloseSegment, due bool) {
	if !q.settings.Stream || q.sealed || len(q.chunks) == 0 || q.streamOrEmpty().archive.Pending != nil {
		return c, false
	}
	if own, set := q.settings.SegmentBytes.get(); set {
		limits.Bytes = min(limits.Bytes, max(own, limits.MinBytes))
	}
	// Restored and copied messages are old when they arrive, but each batch must not become a file.
	loading, since := q.restored.InProgress(), max(q.chunks[0].head().at, q.restoreRecord().CopiedAt, q.streamOrEmpty().caughtUpAt)
	old := !loading && q.bytes >= limits.MinBytes && now.Sub(time.Unix(0, since)) >= limits.Age
	if !old && q.bytes < limits.Bytes && q.kinds.runs() < limits.Runs {
		return c, false
	}
	f := q.measure(func(f *archive.File) bool { return f.Bytes >= limits.Bytes || f.Runs >= uint64(limits.Runs) })
	return CloseSegment{Queue: q.id, Last: f.Last}, true
}

// measure describes the oldest runs, until enough returns true or the range would be too long for one segment, as it is across a forced
// recovery. The result has no runs if the list is empty.
func (q *Queue) measure(enough func(*archive.File) bool) archive.File {
	f := archive.File{Segment: Segment{Queue: q.id}}
	for r := range q.Runs(0) {
		if !f.Extend(r.First, r.Next(), uint64(r.Bytes), r.At) || enough(&f) {
			break
		}
	}
	return f
}

func (c CloseSegment) applyToStream(q *Queue, m moment) Result {
	switch pending := q.streamOrEmpty().archive.Pending; {
	case pending != nil && pending.Last == c.Last:
		return Result{Status: Repeated, Seq: pending.Number}
	case pending != nil, !q.settings.Stream:
		return Result{Status: Stale}
	}
	f := q.measure(func(f *archive.File) bool { return f.Last >= c.Last })
	if f.Runs == 0 || f.Last != c.Last {
		return Result{Status: Stale}
	}
	f.Number, f.Chunked = m.segments.NextNumber(), m.level >= level.Fifth
	q.needStream().archive.Pending = &f
	m.segments.Add(&q.stream.archive, &f.Segment)
	return Result{Status: Applied, Seq: f.Number, Count: f.Messages()}
}

func (c CommitSegment) applyToStream(q *Queue, m moment) Result {
	a := &q.streamOrEmpty().archive
	if f := m.segments.Committed(c.Number); f != nil && f.Queue == q.id {
		return Result{Status: Repeated, Seq: c.Number}
	}
	if a.Pending == nil || a.Pending.Number != c.Number {
		return Result{Status: Stale}
	}
	f, owned := *a.Pending, maps.Clone(q.owned)
	var moved removed
	q.modified.settle(Range{First: f.First, Last: f.Last}, false)
	q.list.settle(Range{First: f.First, Last: f.Last}, &moved) // not q.remove, because the messages stay in the stream
	q.subtractBytes(moved.bytes)
	f.Bytes, f.Size, f.Checksum, f.Chunked = moved.bytes, c.Size, c.Checksum, false
	for _, owner := range slices.Sorted(maps.Keys(owned)) {
		if bytes := owned[owner] - q.owned[owner]; bytes > 0 {
			f.Owners = append(f.Owners, archive.Share{Owner: owner, Bytes: bytes})
		}
	}
	m.segments.Commit(a, f)
	return Result{Status: Applied, Seq: f.Number, Count: f.Messages()}
}

// abandonSegment drops the pending segment if it overlaps r. Its number is never used again.
func (q *Queue) abandonSegment(index *archive.Index, r Range) {
	a := &q.streamOrEmpty().archive
	if a.Pending != nil && a.Pending.Overlap(r) > 0 {
		index.Remove(a.Pending.Number)
		a.Pending = nil
	}
}

// PendingSegment returns the segment that is closed but not committed. Its Size and Checksum are 0, and its messages still have runs.
func (q *Queue) PendingSegment() (s Segment, ok bool) {
	if pending := q.streamOrEmpty().archive.Pending; pending != nil {
		return pending.Segment, true
	}
	return s, false
}

// MaxKeptSegments is the maximum length of LoseSegment.Keep.
const MaxKeptSegments = 64

// LoseSegment removes a committed segment of which no replica has an intact copy. The ledger counts the lost messages as corrupt, or as lost
// in a forced recovery. Result.Count is their number. Result.Status is Stale if the stream has no such segment, if the segment is
// offloaded, or if Keep is invalid.
type LoseSegment struct {
	Queue      ID
	Number     uint64
	InRecovery bool
	// Keep describes new files with the intact parts of the segment, which replace it. They must be ascending, disjoint and inside the
	// segment, must begin and end with a message, and must not split a sub-batch. Apply sets their Queue and gives them new numbers, of
	// which Result.Seq is the first.
	Keep []Segment
}

func (LoseSegment) command() {}

// Level returns the lowest level that supports the command.
func (LoseSegment) Level() uint64 { return level.Fourth }

func (c LoseSegment) stream() ID { return c.Queue }

func (c LoseSegment) applyToStream(q *Queue, m moment) Result {
	switch {
	case len(c.Keep) > MaxKeptSegments:
		return Result{Status: Stale}
	case c.InRecovery:
		return q.loseSegment(m, c.Number, c.Keep, nil, DiscardedInRecovery)
	}
	return q.loseSegment(m, c.Number, c.Keep, nil, DiscardedCorrupt)
}

// loseSegment replaces a segment with its intact parts. From level 5, the state remembers it for ReturnSegment.
func (q *Queue) loseSegment(m moment, number uint64, keep []Segment, lastChunks []uint64, as Counter) Result {
	committed := m.segments.Committed(number)
	if committed == nil || committed.Queue != q.id || committed.Offloaded || !committed.CanKeep(keep) {
		return Result{Status: Stale}
	}
	old, a := *committed, &q.stream.archive
	answer, at := Result{Status: Applied, Count: old.Messages()}, a.Search(old.First)
	a.Delete(at, at+1)
	m.segments.Remove(old.Number)
	for i, kept := range keep {
		kept.Queue, kept.Number = q.id, m.segments.NextNumber()
		part := old.Part(kept)
		if i < len(lastChunks) && part.First <= lastChunks[i] && lastChunks[i] <= part.Last {
			part.LastChunk = lastChunks[i]
		}
		a.Insert(at+i, part)
		m.segments.Add(a, &part.Segment)
		answer.Count -= part.Messages()
		if i == 0 {
			answer.Seq = kept.Number
		}
	}
	if m.level >= level.Fifth {
		m.history().Lose(archive.Lost{File: old, Count: answer.Count, Reason: uint8(as)})
	}
	q.countArchivedRemoval(m, as, answer.Count)
	return answer
}

const keptSegmentBytes = 7 * 8

func (c LoseSegment) appendTo(dst []byte) []byte {
	return appendLoss(appendTag(dst, tagLoseSegment, c.Queue), c.Number, c.InRecovery, c.Keep)
}

func appendLoss(dst []byte, number uint64, flag bool, keep []Segment) []byte {
	dst = varint.AppendBool(appendU64s(dst, number), flag)
	dst = appendCount32(dst, len(keep))
	for _, s := range keep {
		dst = appendU64s(dst, s.First, s.Last, s.Bytes, uint64(s.Oldest), uint64(s.Newest), s.Size, s.Checksum)
	}
	return dst
}

func (r *reader) keptSegments(q ID) []Segment {
	n := r.Count32(keptSegmentBytes)
	if n == 0 {
		return nil
	}
	list := make([]Segment, n)
	for i := range list {
		list[i] = Segment{
			Queue: q, First: r.Uint64(), Last: r.Uint64(), Bytes: r.Uint64(),
			Oldest: int64(r.Uint64()), Newest: int64(r.Uint64()), Size: r.Uint64(), Checksum: r.Uint64(),
		}
	}
	return list
}
