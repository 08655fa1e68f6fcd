// Package seqset is a bounded set of the sequence numbers that an MQTT connection remembers.
package seqset

import (
	"slices"

	"github.com/warrenmq/warren/broker/queue"
)

// MaxRanges limits the ranges in a Set. Few are needed, because messages mostly finish in order and adjacent numbers share a range.
const MaxRanges = 128

// Set is a set of sequence numbers, as ascending ranges. When it is full, it forgets the lowest range.
type Set []queue.Range

// search returns the index of the first range that ends at or after seq.
func (s Set) search(seq uint64) int {
	i := len(s)
	for i > 0 && s[i-1].Last >= seq {
		i--
	}
	return i
}

// Has reports whether seq is in the set.
func (s Set) Has(seq uint64) bool {
	i := s.search(seq)
	return i < len(s) && s[i].First <= seq
}

// Add adds seq to the set.
func (s *Set) Add(seq uint64) {
	if s.Has(seq) {
		return
	}
	r, i := *s, s.search(seq)
	extendsLower, extendsUpper := i > 0 && r[i-1].Last+1 == seq, i < len(r) && r[i].First == seq+1
	switch {
	case extendsLower && extendsUpper:
		r[i-1].Last = r[i].Last
		r = slices.Delete(r, i, i+1)
	case extendsLower:
		r[i-1].Last = seq
	case extendsUpper:
		r[i].First = seq
	default:
		r = slices.Insert(r, i, queue.Range{First: seq, Last: seq})
		if len(r) > MaxRanges {
			r = slices.Delete(r, 0, 1)
		}
	}
	*s = r
}
