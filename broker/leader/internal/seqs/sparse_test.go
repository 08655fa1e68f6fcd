package seqs

import (
	"math/rand/v2"
	"testing"
)

func TestSparseAgreesWithSet(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	var sparse Sparse
	var set Set
	for step := range 20_000 {
		n, same := r.Uint64N(200)<<14, false
		if growing := step/500%2 == 0; growing == (r.IntN(4) > 0) {
			same = sparse.Add(n) == set.Add(n)
		} else {
			if !set.Empty() && r.IntN(4) > 0 {
				n = set.First()
			}
			same = sparse.Remove(n) == set.Remove(n)
		}
		if !same || sparse.Len() != set.Len() || sparse.Empty() != set.Empty() || (!set.Empty() && sparse.First() != set.First()) {
			t.Fatalf("step %d: %d numbers, want %d", step, sparse.Len(), set.Len())
		}
	}
}
