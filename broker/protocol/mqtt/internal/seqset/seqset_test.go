package seqset

import (
	"math/rand/v2"
	"testing"
)

func TestSeqSetAgreesWithAMap(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	var set Set
	model := make(map[uint64]bool)
	for range 500 {
		seq := 1 + rng.Uint64N(2*MaxRanges)
		set.Add(seq)
		model[seq] = true
		for seq := range uint64(2*MaxRanges + 2) {
			if set.Has(seq) != model[seq] {
				t.Fatalf("has(%d) = %v in %v", seq, !model[seq], set)
			}
		}
	}
	for seq := range uint64(1000) {
		set.Add(1000 + 2*seq)
	}
	if len(set) != MaxRanges || !set.Has(2998) {
		t.Errorf("a full set has %d ranges", len(set))
	}
}
