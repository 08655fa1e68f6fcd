package queue

import (
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/queue/internal/archive"
)

// Segment describes a stream's segment file: an immutable copy of a range of messages, which replaces their runs. Every replica has the
// same bytes. Segments require level 4.
type Segment = archive.Segment

// segmentItem returns one of the segment's messages. Only the file has the exact append time.
func segmentItem(s *Segment, seq uint64) Item {
	return Item{Seq: seq, Ref: s.Ref(seq), At: time.Unix(0, s.Oldest)}
}

// Segments yields the stream's committed segments that end at or after seq, in order. The state must not change during the iteration.
func (q *Queue) Segments(seq uint64) iter.Seq[Segment] {
	return func(yield func(Segment) bool) {
		files := q.streamOrEmpty().archive.From(seq)
		for i := range files {
			if !yield(files[i].Segment) {
				return
			}
		}
	}
}

// SegmentFrom returns the first committed segment that ends at or after seq.
func (q *Queue) SegmentFrom(seq uint64) (s Segment, ok bool) {
	if files := q.streamOrEmpty().archive.From(seq); len(files) > 0 {
		return files[0].Segment, true
	}
	return s, false
}

// Archived returns the number of committed segments, and the number and total size of their messages.
func (q *Queue) Archived() (segments int, messages, bytes uint64) {
	a := &q.streamOrEmpty().archive
	return len(a.Files()), a.Messages(), a.Bytes()
}

// Segment returns the committed segment with the given number.
func (s *State) Segment(number uint64) (segment Segment, ok bool) {
	if f := s.segments.Committed(number); f != nil {
		return f.Segment, true
	}
	return segment, false
}

// Segments lists the group's committed segments by number. The cost does not depend on the number of queues.
func (s *State) Segments() []Segment { return s.segments.Segments() }

// LocalSegments lists the committed segments that are not offloaded, by number. The cost does not depend on the offloaded ones.
func (s *State) LocalSegments() []Segment { return s.segments.LocalSegments() }

// PendingSegments lists the group's pending segments by number. See Queue.PendingSegment. The cost does not depend on the committed ones.
func (s *State) PendingSegments() (list []Segment) { return s.segments.PendingSegments() }

// LastSegment returns the highest segment number assigned so far. A lower number that is neither committed nor pending never returns.
func (s *State) LastSegment() uint64 { return s.segments.Last }

// SegmentChanges returns a counter that increases whenever a segment is closed, committed, offloaded, recalled, abandoned or removed.
// It is not replicated, so only values from the same State can be compared.
func (s *State) SegmentChanges() uint64 { return s.segments.Changes() }

// SegmentRepairs is like SegmentChanges, but counts only the segments that are recalled, replaced by their parts or returned. Nothing else
// makes an older range of a stream need a local file.
func (s *State) SegmentRepairs() uint64 { return s.segments.Repairs() }

// losingSegments returns a LoseSegment for each key of lost that is the Ref.Index of a committed segment.
func (s *State) losingSegments(lost map[uint64][]uint32, inRecovery bool) (cs []Command) {
	for _, index := range slices.Sorted(maps.Keys(lost)) {
		number, archived := Ref{Index: index}.Segment()
		if segment, ok := s.Segment(number); archived && ok && !segment.Offloaded {
			cs = append(cs, LoseSegment{Queue: segment.Queue, Number: number, InRecovery: inRecovery})
		}
	}
	return cs
}
