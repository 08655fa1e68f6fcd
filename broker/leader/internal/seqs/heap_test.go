package seqs

import (
	"math/rand/v2"
	"slices"
	"testing"
)

type key uint64

func (k key) Before(o key) bool { return k < o }

func TestHeapPopsTheSmallestFirst(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	var h Heap[key]
	var model []key
	for range 20_000 {
		switch n := rng.IntN(100); {
		case n < 55 || len(model) == 0:
			k := key(rng.Uint64())
			h.Push(k)
			model = append(model, k)
		case n < 99:
			least := slices.Min(model)
			if got := h.Pop(); got != least {
				t.Fatalf("pop = %d, want %d", got, least)
			}
			model = slices.DeleteFunc(model, func(k key) bool { return k == least })
		default:
			odd := func(k key) bool { return k%2 == 1 }
			h.Keep(odd)
			model = slices.DeleteFunc(model, func(k key) bool { return !odd(k) })
		}
		if len(h) != len(model) {
			t.Fatalf("%d in the heap, want %d", len(h), len(model))
		}
	}
}

func TestHeapShrinks(t *testing.T) {
	var h Heap[key]
	for i := range 100_000 {
		h.Push(key(i))
	}
	for len(h) > 10 {
		h.Pop()
	}
	if cap(h) > 1024 {
		t.Errorf("capacity %d for %d elements", cap(h), len(h))
	}
}

func TestGrowingHeapHasLittleUnusedCapacity(t *testing.T) {
	var h Heap[key]
	for i := range 10_000 {
		if h.Push(key(i)); cap(h) > max(16, len(h)+len(h)/4) {
			t.Fatalf("capacity %d for %d elements", cap(h), len(h))
		}
	}
}
