// Package ordered has the B-tree of the state machines. The package is pure.
//
// The tree is an interface only to shorten builds. Go compiles a generic type's methods again in every package that can reach the type,
// even through unexported fields, and the state machines have more than a hundred importers. An interface has no method bodies to compile.
package ordered

import "github.com/google/btree"

// Tree is a sorted set. Concurrent reads are safe, but a write needs exclusive access. The methods are those of btree.BTreeG.
type Tree[T any] interface {
	Len() int
	Has(key T) bool
	Get(key T) (T, bool)
	Min() (T, bool)
	// Floor returns the last item that is not greater than key.
	Floor(key T) (T, bool)
	ReplaceOrInsert(item T) (replaced T, found bool)
	Delete(key T) (T, bool)
	Ascend(yield func(T) bool)
	AscendGreaterOrEqual(first T, yield func(T) bool)
	// Clone takes constant time. The copy may be read while the original changes.
	Clone() Tree[T]
}

// NewTree returns an empty tree, whose nodes hold up to 2*degree-1 items.
func NewTree[T any](degree int, less func(a, b T) bool) Tree[T] {
	return tree[T]{btree.NewG(degree, less)}
}

type tree[T any] struct{ *btree.BTreeG[T] }

func (t tree[T]) Floor(key T) (item T, found bool) {
	t.DescendLessOrEqual(key, func(v T) bool {
		item, found = v, true
		return false
	})
	return item, found
}

func (t tree[T]) Ascend(yield func(T) bool) { t.BTreeG.Ascend(yield) }

func (t tree[T]) AscendGreaterOrEqual(first T, yield func(T) bool) {
	t.BTreeG.AscendGreaterOrEqual(first, yield)
}

func (t tree[T]) Clone() Tree[T] { return tree[T]{t.BTreeG.Clone()} }
