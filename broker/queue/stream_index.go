package queue

import (
	"maps"
	"slices"
)

// segmentIndex finds the segments of a group without visiting its queues.
type segmentIndex struct {
	last    uint64                  // the highest number ever assigned; the only replicated field
	places  map[uint64]segmentPlace // by the numbers of committed and pending segments
	recent  []uint64                // numbers of all pending segments, and of some that no longer are
	changes uint64
}

// segmentPlace is a segment's stream and first sequence number.
type segmentPlace struct {
	queue *Queue
	first uint64
}

func (x *segmentIndex) nextNumber() uint64 {
	x.last++
	return x.last
}

func (x *segmentIndex) add(q *Queue, s *Segment) {
	if x.places == nil {
		x.places = make(map[uint64]segmentPlace)
	}
	x.places[s.Number] = segmentPlace{q, s.First}
	x.recent = slices.DeleteFunc(append(x.recent, s.Number), func(number uint64) bool { return x.pending(number) == nil })
	x.changes++
}

func (x *segmentIndex) remove(number uint64) {
	delete(x.places, number)
	x.changes++
}

// pending returns the pending segment with the given number, or nil.
func (x *segmentIndex) pending(number uint64) *file {
	place, ok := x.places[number]
	if !ok {
		return nil
	}
	if f := place.queue.stream.archive.pending; f != nil && f.Number == number {
		return f
	}
	return nil
}

// committed returns the committed segment with the given number, or nil.
func (x *segmentIndex) committed(number uint64) *file {
	place, ok := x.places[number]
	if !ok {
		return nil
	}
	if files := place.queue.stream.archive.from(place.first); len(files) > 0 {
		return &files[0]
	}
	return nil
}

// Segment returns the committed segment with the given number.
func (s *State) Segment(number uint64) (segment Segment, ok bool) {
	if f := s.segments.committed(number); f != nil {
		return f.Segment, true
	}
	return segment, false
}

// Segments lists the group's committed segments by number. The cost does not depend on the number of queues.
func (s *State) Segments() []Segment {
	list := make([]Segment, 0, len(s.segments.places))
	for _, number := range slices.Sorted(maps.Keys(s.segments.places)) {
		if segment, ok := s.Segment(number); ok {
			list = append(list, segment)
		}
	}
	return list
}

// PendingSegments lists the group's pending segments by number. See Queue.PendingSegment. The cost does not depend on the committed ones.
func (s *State) PendingSegments() (list []Segment) {
	for _, number := range s.segments.recent {
		if pending := s.segments.pending(number); pending != nil {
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
