package seqmap

import (
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestMapAgreesWithBuiltInMap(t *testing.T) {
	const keys = 8 * pageEntries
	rng := rand.New(rand.NewPCG(1, 2))
	var m Map[int]
	model := map[uint64]int{}
	for round := range 120 {
		first, stride := rng.Uint64N(keys)*rng.Uint64N(2), 1+rng.Uint64N(4)
		last := first + rng.Uint64N(keys)
		if rng.IntN(2) == 0 {
			for seq := first; seq <= last; seq += stride {
				m.Set(seq, round)
				model[seq] = round
			}
		} else {
			deleted := func(seq uint64, _ int) bool { return first <= seq && seq <= last && seq%stride != 1 }
			for seq, value := range m.From(first) {
				if deleted(seq, value) {
					m.Delete(seq)
				}
			}
			maps.DeleteFunc(model, deleted)
		}
		count, previous := 0, uint64(math.MaxUint64)
		for seq, value := range m.Backward() {
			if want, ok := model[seq]; !ok || value != want || m.Get(seq) != want || seq >= previous {
				t.Fatalf("round %d: key %d follows %d and has the value %d, want %d, %v", round, seq, previous, value, want, ok)
			}
			count, previous = count+1, seq
		}
		if _, want := model[last]; count != len(model) || m.Len() != count || m.Has(last) != want {
			t.Fatalf("round %d: %d entries, Len is %d, want %d; Has(%d) should be %v", round, count, m.Len(), len(model), last, want)
		}
	}
}

func TestPagesFollowTheNumberOfEntries(t *testing.T) {
	var m Map[bool]
	for i := range uint64(20 * pageEntries) {
		m.Set(1000*i, i%100 == 0)
	}
	if len(m.pages) != 20 {
		t.Errorf("distant keys use %d pages, want 20", len(m.pages))
	}
	for seq, keep := range m.All() {
		if !keep {
			m.Delete(seq)
		}
	}
	if len(m.pages) != 1 {
		t.Errorf("%d entries use %d pages", m.Len(), len(m.pages))
	}
}

func TestLowestAndHighestKey(t *testing.T) {
	var m Map[bool]
	m.Set(math.MaxUint64, true)
	m.Set(0, true)
	if got := slices.Sorted(maps.Keys(maps.Collect(m.All()))); !slices.Equal(got, []uint64{0, math.MaxUint64}) {
		t.Errorf("the keys are %v", got)
	}
}
