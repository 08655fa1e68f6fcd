package topology

import (
	"cmp"
	"iter"
	"strings"

	"github.com/warrenmq/warren/internal/ordered"
)

// treeDegree is the degree of the B-trees that keep queues and bindings sorted.
const treeDegree = 32

// bindingIndex holds the bindings of a vhost in two orders. The order by source serves lookups, listings and snapshots. The order by
// destination serves cascading deletes. The trees hold only pointers, so a binding needs no key and a queue needs no set of its own.
type bindingIndex struct {
	bySource, byDestination ordered.Tree[*indexedBinding]
}

// indexedBinding is a binding that can be compared without encoding its arguments again.
type indexedBinding struct {
	Binding
	encoded *string // the encoded arguments; nil if there are none
}

func newBindingIndex() bindingIndex {
	return bindingIndex{ordered.NewTree(treeDegree, lessBySource), ordered.NewTree(treeDegree, lessByDestination)}
}

func indexed(b *Binding) *indexedBinding {
	i := &indexedBinding{Binding: *b}
	if len(b.Arguments) > 0 {
		var w writer
		w.table(b.Arguments)
		i.encoded = new(string(w.buf))
	}
	return i
}

// lessBySource sorts by source and then by Binding.Identity.
func lessBySource(a, b *indexedBinding) bool {
	if a.Source != b.Source {
		return a.Source < b.Source
	}
	if c := a.end().compare(b.end()); c != 0 {
		return c < 0
	}
	if c := compareEncoded(a.RoutingKey, b.RoutingKey); c != 0 {
		return c < 0
	}
	return b.encoded != nil && (a.encoded == nil || *a.encoded < *b.encoded)
}

func lessByDestination(a, b *indexedBinding) bool {
	if c := a.end().compare(b.end()); c != 0 {
		return c < 0
	}
	return lessBySource(a, b)
}

func (e end) compare(other end) int {
	switch {
	case e.exchange == other.exchange:
		return compareEncoded(e.name, other.name)
	case e.exchange:
		return 1
	default:
		return -1
	}
}

// compareEncoded compares names of up to 255 bytes in the order of their encodings, which start with the length.
func compareEncoded(a, b string) int {
	if len(a) != len(b) {
		return cmp.Compare(len(a), len(b))
	}
	return strings.Compare(a, b)
}

// find returns the stored binding with the same source and identity as b, or nil.
func (x bindingIndex) find(b *Binding) *Binding {
	if found, ok := x.bySource.Get(indexed(b)); ok {
		return &found.Binding
	}
	return nil
}

// put stores and returns a copy of b. The copy replaces any binding with the same source and identity.
func (x bindingIndex) put(b *Binding) *Binding {
	i := indexed(b)
	x.bySource.ReplaceOrInsert(i)
	x.byDestination.ReplaceOrInsert(i)
	return &i.Binding
}

func (x bindingIndex) remove(b *Binding) {
	i := indexed(b)
	x.bySource.Delete(i)
	x.byDestination.Delete(i)
}

func (x bindingIndex) len() int { return x.bySource.Len() }

// all yields the bindings, sorted by source and identity.
func (x bindingIndex) all(yield func(*Binding) bool) {
	x.bySource.Ascend(func(i *indexedBinding) bool { return yield(&i.Binding) })
}

// from yields the bindings of a source exchange, sorted by identity.
func (x bindingIndex) from(source string) iter.Seq[*Binding] {
	return func(yield func(*Binding) bool) {
		first := indexed(&Binding{Source: source})
		x.bySource.AscendGreaterOrEqual(first, func(i *indexedBinding) bool { return i.Source == source && yield(&i.Binding) })
	}
}

// to yields the bindings of a destination, sorted by source and identity.
func (x bindingIndex) to(e end) iter.Seq[*Binding] {
	return func(yield func(*Binding) bool) {
		first := indexed(&Binding{Destination: e.name, ToExchange: e.exchange})
		x.byDestination.AscendGreaterOrEqual(first, func(i *indexedBinding) bool { return i.end() == e && yield(&i.Binding) })
	}
}

func (x bindingIndex) hasSource(source string) bool {
	for range x.from(source) {
		return true
	}
	return false
}
