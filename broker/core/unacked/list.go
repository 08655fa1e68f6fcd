// Package unacked tracks a client's unacknowledged deliveries. It uses no I/O, clock or goroutines.
package unacked

import (
	"cmp"
	"iter"
	"slices"
)

// Entry is one unacknowledged delivery. Owner is the front end's record of the delivery's subscription.
type Entry[O any] struct {
	Tag   uint64
	Seq   uint64 // sequence number in its queue
	Owner *O     // never nil
	At    int64  // time of the delivery, on the caller's clock
}

// List holds entries by delivery tag. The zero value is empty.
//
// Removing an entry leaves a gap, marked by a nil Owner. Gaps are dropped when they reach the front or make up most of the list. An
// acknowledgement therefore costs O(1) on average, and memory is proportional to the number of entries.
type List[O any] struct {
	entries []Entry[O] // ascending by tag
	backing []Entry[O] // backing array of l.entries
	gaps    int
}

const (
	minGaps = 64   // minimum number of gaps for a compaction
	maxKept = 4096 // capacity that an empty list keeps
)

// Len returns the number of entries.
func (l *List[O]) Len() int { return len(l.entries) - l.gaps }

// Add appends an entry. The tag must be higher than all earlier tags.
func (l *List[O]) Add(tag, seq uint64, owner *O, at int64) {
	if len(l.entries) == cap(l.entries) && len(l.entries) <= cap(l.backing)/2 {
		l.entries = l.backing[:copy(l.backing[:cap(l.backing)], l.entries)] // move the entries to the front instead of growing
	}
	full := len(l.entries) == cap(l.entries)
	l.entries = append(l.entries, Entry[O]{tag, seq, owner, at})
	if full {
		l.backing = l.entries
	}
}

// All yields the entries in order. The caller may change their owners.
func (l *List[O]) All() iter.Seq[*Entry[O]] {
	return func(yield func(*Entry[O]) bool) {
		for i := range l.entries {
			if l.entries[i].Owner != nil && !yield(&l.entries[i]) {
				return
			}
		}
	}
}

// Has reports whether there is an entry with this tag.
func (l *List[O]) Has(tag uint64) bool {
	_, ok := l.find(tag)
	return ok
}

// Owner returns the owner of the entry with this tag, or nil if there is no such entry.
func (l *List[O]) Owner(tag uint64) *O {
	i, ok := l.find(tag)
	if !ok {
		return nil
	}
	return l.entries[i].Owner
}

// Take removes the entry with this tag.
func (l *List[O]) Take(tag uint64) (Entry[O], bool) {
	i, ok := l.find(tag)
	if !ok {
		return Entry[O]{}, false
	}
	e := l.entries[i]
	l.entries[i].Owner = nil
	l.gaps++
	l.compact()
	return e, true
}

// TakeThrough removes the entries up to and including tag (all entries if tag is 0) and passes them to the callback
// in order. If no entry has that tag, it removes nothing and returns false.
func (l *List[O]) TakeThrough(tag uint64, each func(Entry[O])) bool {
	end := len(l.entries)
	if tag != 0 {
		i, ok := l.find(tag)
		if !ok {
			return false
		}
		end = i + 1
	}
	for _, e := range l.entries[:end] {
		if e.Owner == nil {
			l.gaps--
			continue
		}
		each(e)
	}
	l.drop(end)
	return true
}

// Restore puts back entries that Take or TakeThrough removed.
func (l *List[O]) Restore(entries []Entry[O]) {
	all := append(slices.DeleteFunc(l.entries, isGap), entries...)
	slices.SortFunc(all, func(a, b Entry[O]) int { return cmp.Compare(a.Tag, b.Tag) })
	l.entries, l.backing, l.gaps = all, all, 0
}

func isGap[O any](e Entry[O]) bool { return e.Owner == nil }

// find returns the index of tag. As a fast path, it first assumes that the tags are consecutive.
func (l *List[O]) find(tag uint64) (int, bool) {
	if len(l.entries) == 0 || tag < l.entries[0].Tag {
		return 0, false
	}
	if i := tag - l.entries[0].Tag; i < uint64(len(l.entries)) && l.entries[i].Tag == tag {
		return int(i), l.entries[i].Owner != nil
	}
	i, ok := slices.BinarySearchFunc(l.entries, tag, func(e Entry[O], tag uint64) int { return cmp.Compare(e.Tag, tag) })
	return i, ok && l.entries[i].Owner != nil
}

func (l *List[O]) compact() {
	front := 0
	for front < len(l.entries) && l.entries[front].Owner == nil {
		front++
	}
	if front > 0 {
		l.gaps -= front
		l.drop(front)
	}
	if l.gaps > minGaps && l.gaps > len(l.entries)/2 {
		l.entries = slices.DeleteFunc(l.entries, isGap)
		l.gaps = 0
		l.shrink()
	}
}

// shrink moves the entries to a smaller array if the current array is large and mostly unused.
func (l *List[O]) shrink() {
	if cap(l.backing) > maxKept && cap(l.backing) > 4*len(l.entries) {
		l.entries = slices.Clone(l.entries)
		l.backing = l.entries
	}
}

// drop removes the first n entries. If the list becomes empty, it reuses its backing array from the start. This avoids allocations in the
// steady state.
func (l *List[O]) drop(n int) {
	l.entries = l.entries[n:]
	if len(l.entries) > 0 {
		l.shrink()
		return
	}
	if cap(l.backing) > maxKept {
		l.backing = nil
	}
	l.entries = l.backing[:0]
}
