// Package seqs has compact data structures for message sequence numbers: ranges, an ordered set and a heap.
package seqs

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/queue"
)

// Append adds seq to the end of ranges, extending the last range if possible.
func Append(ranges []queue.Range, seq uint64) []queue.Range {
	if n := len(ranges); n > 0 && ranges[n-1].Last+1 == seq {
		ranges[n-1].Last = seq
		return ranges
	}
	return append(ranges, queue.Range{First: seq, Last: seq})
}

// Merge sorts disjoint ranges in place and joins adjacent ones.
func Merge(rs []queue.Range) []queue.Range {
	slices.SortFunc(rs, func(a, b queue.Range) int { return cmp.Compare(a.First, b.First) })
	kept := rs[:min(1, len(rs))]
	for _, r := range rs[len(kept):] {
		if last := &kept[len(kept)-1]; last.Last+1 == r.First {
			last.Last = r.Last
		} else {
			kept = append(kept, r)
		}
	}
	return kept
}

// All iterates over the numbers in ranges.
func All(ranges []queue.Range) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		for _, r := range ranges {
			for seq := r.First; seq <= r.Last; seq++ {
				if !yield(seq) {
					return
				}
			}
		}
	}
}

// Minus returns n-by, or 0 if that would be negative.
func Minus(n, by uint64) uint64 { return n - min(n, by) }

// mapKept is the threshold for Shrink, which replaces a map only if its peak length was greater.
const mapKept = 4096

// Shrink returns m, or a smaller copy if m is far below its peak size. Go's maps never release memory, so one burst of unacknowledged
// messages would otherwise cost memory for the lifetime of the queue.
func Shrink[V any](m map[uint64]V, peak *int) map[uint64]V {
	if *peak <= mapKept || len(m) > *peak/8 {
		return m
	}
	*peak = len(m)
	left := make(map[uint64]V, len(m)) // maps.Clone would keep the capacity
	maps.Copy(left, m)
	return left
}
