// Package adjacent joins neighboring items of a sequence.
package adjacent

import "iter"

// Merge yields the items, except those that merge has added to their predecessor.
func Merge[T any](items iter.Seq[T], merge func(into *T, next T) bool) iter.Seq[T] {
	return func(yield func(T) bool) {
		var current T
		started := false
		for item := range items {
			if started && merge(&current, item) {
				continue
			}
			if started && !yield(current) {
				return
			}
			current, started = item, true
		}
		if started {
			yield(current)
		}
	}
}
