package mqtt

import (
	"slices"

	"github.com/warrenmq/warren/broker/queue"
)

// maxSeqRanges limits the ranges in a seqSet. Few are needed, because messages mostly finish in order and adjacent numbers share a range.
const maxSeqRanges = 128

// seqSet is a set of sequence numbers, as ascending ranges. When it is full, it forgets the lowest range.
type seqSet []queue.Range

// search returns the index of the first range that ends at or after seq.
func (s seqSet) search(seq uint64) int {
	i := len(s)
	for i > 0 && s[i-1].Last >= seq {
		i--
	}
	return i
}

func (s seqSet) has(seq uint64) bool {
	i := s.search(seq)
	return i < len(s) && s[i].First <= seq
}

func (s *seqSet) add(seq uint64) {
	if s.has(seq) {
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
		if len(r) > maxSeqRanges {
			r = slices.Delete(r, 0, 1)
		}
	}
	*s = r
}
