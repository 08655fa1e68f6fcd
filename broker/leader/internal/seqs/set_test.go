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

// Small sets are often emptied, and reuse their memory.
func TestSmallSetMatchesASortedList(t *testing.T) {
	var s Set
	var want []uint64
	rng := rand.New(rand.NewPCG(2, 2))
	for i := range uint64(50_000) {
		n := i*8 - rng.Uint64N(min(i*8, 200)+1)
		at, found := slices.BinarySearch(want, n)
		switch growing := i/500%2 == 0; {
		case len(want) == 0 || (growing && rng.IntN(3) > 0):
			if s.Add(n) == found {
				t.Fatalf("Add(%d) = %v", n, found)
			}
			if !found {
				want = slices.Insert(want, at, n)
			}
		default:
			at = rng.IntN(len(want)) * rng.IntN(2)
			if !s.Remove(want[at]) {
				t.Fatalf("%d is missing", want[at])
			}
			want = slices.Delete(want, at, at+1)
		}
		if s.Len() != len(want) || (len(want) > 0 && s.First() != want[0]) || (len(want) == 0 && s.Bytes() != 0) {
			t.Fatalf("step %d: %d numbers in %d bytes, want %v", i, s.Len(), s.Bytes(), want)
		}
	}
}

func TestAllYieldsListsBitmapsAndFullBlocks(t *testing.T) {
	var s Set
	var want []uint64
	for block, step := range []uint64{100, 3, 1} {
		for low := uint64(0); low < 1<<blockBits; low += step {
			want = append(want, uint64(block)<<blockBits|low)
			s.Add(want[len(want)-1])
		}
	}
	s.Take()
	if got := slices.Collect(s.All()); !slices.Equal(got, want[1:]) {
		t.Errorf("%d numbers, want %d", len(got), len(want)-1)
	}
}
