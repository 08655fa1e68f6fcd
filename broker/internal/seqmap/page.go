package seqmap

import "slices"

// page holds entries in ascending order, in two parallel slices of at most pageEntries elements.
type page[V any] struct {
	seqs   []uint64
	values []V
	start  int // the elements before this index are unused, so that removing the first entry moves nothing
}

func (p *page[V]) len() int      { return len(p.seqs) - p.start }
func (p *page[V]) first() uint64 { return p.seqs[p.start] }
func (p *page[V]) last() uint64  { return p.seqs[len(p.seqs)-1] }

// insert adds an entry at index i. The page must not be full.
func (p *page[V]) insert(i int, seq uint64, value V) {
	if len(p.seqs) == min(cap(p.seqs), pageEntries) {
		i -= p.start
		p.compact()
	}
	p.seqs, p.values = slices.Insert(p.seqs, i, seq), slices.Insert(p.values, i, value)
}

// remove deletes the entry at index i.
func (p *page[V]) remove(i int) {
	if i > p.start {
		p.seqs, p.values = slices.Delete(p.seqs, i, i+1), slices.Delete(p.values, i, i+1)
		return
	}
	var zero V
	p.values[i] = zero
	p.start++
	if p.len() == 0 {
		p.compact()
	}
}

// compact moves the entries to the beginning of the slices.
func (p *page[V]) compact() {
	p.seqs, p.values = slices.Delete(p.seqs, 0, p.start), slices.Delete(p.values, 0, p.start)
	p.start = 0
}

// split moves the entries at index i and above to a new page.
func (p *page[V]) split(i int) *page[V] {
	upper := &page[V]{
		seqs:   append(make([]uint64, 0, pageEntries), p.seqs[i:]...),
		values: append(make([]V, 0, pageEntries), p.values[i:]...),
	}
	clear(p.values[i:])
	p.seqs, p.values = p.seqs[:i], p.values[:i]
	return upper
}
