// Package seqmap provides an ordered map whose keys are message sequence numbers.
//
// The entries are stored in sorted pages. When keys are added in order, an entry costs 8 bytes plus its value, however far
// apart the keys are. Unlike a built-in map, the map needs no sorted copy for iteration, and frees memory as it shrinks.
package seqmap

import (
	"iter"
	"slices"
	"sort"
)

// pageEntries is the maximum number of entries in a page.
const pageEntries = 256

// Map is an ordered map. The zero value is empty. It is not safe for concurrent use.
type Map[V any] struct {
	pages []*page[V] // in ascending order; a page is empty only if the map is empty
	count int
}

// Len returns the number of entries.
func (m *Map[V]) Len() int { return m.count }

// Lookup returns the value of seq, and reports whether the map has one.
func (m *Map[V]) Lookup(seq uint64) (value V, ok bool) {
	n, i, ok := m.find(seq)
	if !ok {
		return value, false
	}
	return m.pages[n].values[i], true
}

// Get returns the value of seq, or the zero value.
func (m *Map[V]) Get(seq uint64) V {
	value, _ := m.Lookup(seq)
	return value
}

// Has reports whether the map has a value for seq.
func (m *Map[V]) Has(seq uint64) bool {
	_, _, ok := m.find(seq)
	return ok
}

// Set adds or replaces the value of seq.
func (m *Map[V]) Set(seq uint64, value V) {
	if m.pages == nil {
		m.pages = []*page[V]{{}}
	}
	n, i, ok := m.find(seq)
	p := m.pages[n]
	if ok {
		p.values[i] = value
		return
	}
	if p.len() == pageEntries {
		// A full page is split in half. If seq is the highest key, the page stays full and seq starts a new page.
		at := pageEntries / 2
		if i == pageEntries {
			at = pageEntries
		}
		upper := p.split(at)
		m.pages = slices.Insert(m.pages, n+1, upper)
		if i >= at {
			p, i = upper, i-at
		}
	}
	p.insert(i, seq, value)
	m.count++
}

// Delete removes seq if the map has it.
func (m *Map[V]) Delete(seq uint64) {
	n, i, ok := m.find(seq)
	if !ok {
		return
	}
	m.pages[n].remove(i)
	m.count--
	switch {
	case m.pages[n].len() == 0 && m.count > 0: // an empty map keeps its last page for reuse
		m.removePage(n)
	case m.sparse(n):
		m.merge(n)
	case m.sparse(n - 1):
		m.merge(n - 1)
	}
}

// All yields all entries in ascending order. The caller may change the map meanwhile.
func (m *Map[V]) All() iter.Seq2[uint64, V] { return m.From(0) }

// From is like All, but skips the keys below first.
func (m *Map[V]) From(first uint64) iter.Seq2[uint64, V] {
	return func(yield func(uint64, V) bool) { m.ascend(first, yield) }
}

func (m *Map[V]) ascend(from uint64, yield func(uint64, V) bool) {
	for m.count > 0 {
		n, i, _ := m.find(from) // search in every step, because yield may have moved the entries
		p := m.pages[n]
		if i == len(p.seqs) {
			return
		}
		from = p.seqs[i] + 1
		if !yield(p.seqs[i], p.values[i]) || from == 0 { // from wraps to 0 after the highest possible key
			return
		}
	}
}

// Backward yields all entries in descending order. The caller must not change the map meanwhile.
func (m *Map[V]) Backward() iter.Seq2[uint64, V] {
	return func(yield func(uint64, V) bool) {
		for _, p := range slices.Backward(m.pages) {
			for i := len(p.seqs) - 1; i >= p.start; i-- {
				if !yield(p.seqs[i], p.values[i]) {
					return
				}
			}
		}
	}
}

// find returns the page number and the index at which seq is stored or would be inserted.
func (m *Map[V]) find(seq uint64) (n, i int, ok bool) {
	if m.count == 0 {
		return 0, 0, false
	}
	// Most calls are for a new message or for the oldest one, so both ends are checked first.
	last := len(m.pages) - 1
	if p := m.pages[last]; seq > p.last() {
		return last, len(p.seqs), false
	}
	if p := m.pages[0]; seq <= p.first() {
		return 0, p.start, seq == p.first()
	}
	n = sort.Search(last, func(n int) bool { return m.pages[n].last() >= seq })
	p := m.pages[n]
	i, ok = slices.BinarySearch(p.seqs[p.start:], seq)
	return n, p.start + i, ok
}

// sparse reports whether pages n and n+1 exist and have few enough entries to be merged.
func (m *Map[V]) sparse(n int) bool {
	return n >= 0 && n+1 < len(m.pages) && m.pages[n].len()+m.pages[n+1].len() <= pageEntries*3/4
}

// merge moves the entries of page n+1 to page n.
func (m *Map[V]) merge(n int) {
	p, next := m.pages[n], m.pages[n+1]
	p.compact()
	p.seqs = append(p.seqs, next.seqs[next.start:]...)
	p.values = append(p.values, next.values[next.start:]...)
	m.removePage(n + 1)
}

func (m *Map[V]) removePage(n int) {
	m.pages = slices.Delete(m.pages, n, n+1)
	if cap(m.pages) > 4*len(m.pages)+16 { // release unused capacity
		m.pages = slices.Clone(m.pages)
	}
}
