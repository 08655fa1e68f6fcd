package unacked

import (
	"cmp"
	"slices"

	"github.com/warrenmq/warren/broker/queue"
)

// AppendSeq adds a sequence number to ranges. Consecutive numbers form one range.
func AppendSeq(ranges []queue.Range, seq uint64) []queue.Range {
	if n := len(ranges); n > 0 && ranges[n-1].Last+1 == seq {
		ranges[n-1].Last = seq
		return ranges
	}
	return append(ranges, queue.Range{First: seq, Last: seq})
}

// Normalize sorts ranges in place and merges adjacent ones.
func Normalize(ranges []queue.Range) []queue.Range {
	if len(ranges) < 2 {
		return ranges
	}
	slices.SortFunc(ranges, func(a, b queue.Range) int { return cmp.Compare(a.First, b.First) })
	out := ranges[:1]
	for _, r := range ranges[1:] {
		if last := &out[len(out)-1]; last.Last+1 == r.First {
			last.Last = r.Last
			continue
		}
		out = append(out, r)
	}
	return out
}
