package queue

import (
	"maps"
	"slices"
)

// segmentIndex finds the segments of a group without visiting its queues.
type segmentIndex struct {
	last    uint64            // the highest number ever assigned; the only replicated field
	streams map[uint64]*Queue // by the numbers of committed and pending segments
	changes uint64
}

func (x *segmentIndex) add(number uint64, q *Queue) {
	if x.streams == nil {
		x.streams = make(map[uint64]*Queue)
	}
	x.streams[number] = q
	x.changes++
}

func (x *segmentIndex) remove(number uint64) {
	delete(x.streams, number)
	x.changes++
}

// Segment returns the committed segment with the given number.
func (s *State) Segment(number uint64) (segment Segment, ok bool) {
	q := s.segments.streams[number]
	if q == nil {
		return segment, false
	}
	i, ok := q.stream.archive.find(number)
	if !ok {
		return segment, false
	}
	return q.stream.archive.files[i].Segment, true
}

// Segments lists the group's committed segments by number. The cost does not depend on the number of queues.
func (s *State) Segments() []Segment {
	list := make([]Segment, 0, len(s.segments.streams))
	for _, number := range slices.Sorted(maps.Keys(s.segments.streams)) {
		if segment, ok := s.Segment(number); ok {
			list = append(list, segment)
		}
	}
	return list
}

// PendingSegments lists the group's pending segments by number. See Queue.PendingSegment. The cost is O(segments).
func (s *State) PendingSegments() (list []Segment) {
	for number, q := range s.segments.streams {
		if pending := q.stream.archive.pending; pending != nil && pending.Number == number {
			list = append(list, pending.Segment)
		}
	}
	slices.SortFunc(list, bySegmentNumber)
	return list
}

// LastSegment returns the highest segment number assigned so far. A lower number that is neither committed nor pending never returns.
func (s *State) LastSegment() uint64 { return s.segments.last }

// SegmentChanges returns a counter that increases whenever a segment is closed, committed, abandoned or removed. It is not replicated, so
// only values from the same State can be compared.
func (s *State) SegmentChanges() uint64 { return s.segments.changes }

// losingSegments returns a LoseSegment for each key of lost that is the Ref.Index of a committed segment.
func (s *State) losingSegments(lost map[uint64][]uint32, inRecovery bool) (cs []Command) {
	for _, index := range slices.Sorted(maps.Keys(lost)) {
		number, archived := Ref{Index: index}.Segment()
		if segment, ok := s.Segment(number); archived && ok {
			cs = append(cs, LoseSegment{Queue: segment.Queue, Number: number, InRecovery: inRecovery})
		}
	}
	return cs
}
