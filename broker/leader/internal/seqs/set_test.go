package seqs

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

// The first block is full, the second is a bitmap, and the third is a list.
func TestSetRemoveWorksInEveryBlockType(t *testing.T) {
	var s Set
	want := make(map[uint64]bool)
	const end = 2<<blockBits + 100
	for n := range uint64(end) {
		if n < 1<<blockBits || n%3 == 0 {
			s.Add(n)
			want[n] = true
		}
	}
	rng := rand.New(rand.NewPCG(1, 1))
	for i := range 20_000 {
		n := rng.Uint64N(end)
		if i%100 == 0 {
			n = end - rng.Uint64N(100)
		}
		if i%3 == 1 {
			if s.Add(n) == want[n] {
				t.Fatalf("add(%d) = %v", n, want[n])
			}
			want[n] = true
			continue
		}
		if s.Remove(n) != want[n] {
			t.Fatalf("remove(%d) = %v", n, !want[n])
		}
		delete(want, n)
	}
	for _, n := range slices.Sorted(maps.Keys(want)) {
		if s.First() != n {
			t.Fatalf("the first is %d, want %d", s.First(), n)
		}
		s.Take()
	}
	if !s.Empty() || s.bytes != 0 {
		t.Errorf("%d blocks and %d bytes are left", len(s.blocks), s.bytes)
	}
}
