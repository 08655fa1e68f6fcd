package archive

import (
	"cmp"
	"maps"
	"slices"
)

// Index finds the segments of a group without visiting its queues.
type Index struct {
	Last    uint64 // the highest number ever assigned; replicated
	History History

	places  map[uint64]location // by the numbers of committed and pending segments
	local   map[uint64]struct{} // the numbers in places that are not offloaded
	recent  []uint64            // numbers of all pending segments, and of some that no longer are
	changes uint64
	repairs uint64
}

// location is a segment's list and first sequence number.
type location struct {
	list  *List
	first uint64
}

// NextNumber assigns a segment number.
func (x *Index) NextNumber() uint64 {
	x.Last++
	return x.Last
}

// Add records a segment that is already in the given list, as a committed or pending file.
func (x *Index) Add(a *List, s *Segment) {
	if x.places == nil {
		x.places, x.local = make(map[uint64]location), make(map[uint64]struct{})
	}
	x.places[s.Number] = location{a, s.First}
	if !s.Offloaded {
		x.local[s.Number] = struct{}{}
	}
	x.recent = slices.DeleteFunc(append(x.recent, s.Number), func(number uint64) bool { return x.pending(number) == nil })
	x.changes++
	if x.pending(s.Number) == nil {
		x.repairs++
	}
}

// Remove forgets a segment. It does not change its list.
func (x *Index) Remove(number uint64) {
	delete(x.places, number)
	delete(x.local, number)
	x.changes++
}

// pending returns the pending segment with the given number, or nil.
func (x *Index) pending(number uint64) *File {
	place, ok := x.places[number]
	if !ok {
		return nil
	}
	if f := place.list.Pending; f != nil && f.Number == number {
		return f
	}
	return nil
}

// Committed returns the committed segment with the given number, or nil.
func (x *Index) Committed(number uint64) *File {
	place, ok := x.places[number]
	if !ok {
		return nil
	}
	if files := place.list.From(place.first); len(files) > 0 {
		return &files[0]
	}
	return nil
}

// Commit appends f, the completed record of the list's pending file, to its committed files.
func (x *Index) Commit(a *List, f File) {
	a.Pending = nil
	a.Insert(len(a.files), f)
	x.changes++
}

// Has reports whether a committed or pending segment has the given number.
func (x *Index) Has(number uint64) bool { return x.places[number].list != nil }

// Changes returns a counter that every change of a segment increases.
func (x *Index) Changes() uint64 { return x.changes }

// Repairs returns a counter that increases when a segment is recalled, or is added without having been pending.
func (x *Index) Repairs() uint64 { return x.repairs }

// Segments lists the committed segments by number.
func (x *Index) Segments() []Segment { return x.committedAmong(slices.Sorted(maps.Keys(x.places))) }

// LocalSegments is like Segments, without the offloaded ones.
func (x *Index) LocalSegments() []Segment { return x.committedAmong(slices.Sorted(maps.Keys(x.local))) }

func (x *Index) committedAmong(numbers []uint64) []Segment {
	list := make([]Segment, 0, len(numbers))
	for _, number := range numbers {
		if f := x.Committed(number); f != nil {
			list = append(list, f.Segment)
		}
	}
	return list
}

// PendingSegments lists the pending segments by number.
func (x *Index) PendingSegments() (list []Segment) {
	for _, number := range x.recent {
		if pending := x.pending(number); pending != nil {
			list = append(list, pending.Segment)
		}
	}
	slices.SortFunc(list, func(a, b Segment) int { return cmp.Compare(a.Number, b.Number) })
	return list
}
