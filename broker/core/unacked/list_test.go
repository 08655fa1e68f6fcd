package unacked

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// Random acknowledgements are compared with a plain list.
func TestListMatchesAModelUnderRandomAcks(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	var u List[int]
	var model []uint64
	h := new(int)
	tag := uint64(0)
	for step := range 200_000 {
		switch op := rng.IntN(10); {
		case op < 6 && len(model) < 3000:
			tag += 1 + uint64(rng.IntN(3)) // no-ack deliveries leave gaps in the tags
			u.Add(tag, tag*10, h, 0)
			model = append(model, tag)
		case op < 9:
			want := uint64(rng.Int64N(int64(tag) + 2))
			if len(model) > 0 && rng.IntN(4) > 0 {
				want = model[rng.IntN(min(len(model), 1+rng.IntN(len(model))))]
			}
			i := slices.Index(model, want)
			d, ok := u.Take(want)
			if ok != (i >= 0) || (ok && (d.Tag != want || d.Seq != want*10)) {
				t.Fatalf("step %d: take(%d) = %v %v, want %v", step, want, d, ok, i >= 0)
			}
			if ok {
				model = slices.Delete(model, i, i+1)
			}
		case len(model) > 0 && rng.IntN(20) == 0:
			i := rng.IntN(len(model))
			var got []uint64
			if !u.TakeThrough(model[i], func(d Entry[int]) { got = append(got, d.Tag) }) || !slices.Equal(got, model[:i+1]) {
				t.Fatalf("step %d: takeThrough(%d) = %v, want %v", step, model[i], got, model[:i+1])
			}
			model = slices.Delete(model, 0, i+1)
		}
		if u.Len() != len(model) || len(u.entries) > 2*len(model)+2*minGaps+1 {
			t.Fatalf("step %d: %d outstanding in %d places, want %d", step, u.Len(), len(u.entries), len(model))
		}
	}
}

// Deliveries do not allocate while the prefetch window stays full.
func TestListSteadyStateAllocatesNothing(t *testing.T) {
	var u List[int]
	h := new(int)
	tag := uint64(0)
	deliver := func() {
		tag++
		u.Add(tag, tag, h, 0)
		if tag > 100 {
			u.Take(tag - 100)
		}
	}
	for range 10_000 {
		deliver()
	}
	if n := testing.AllocsPerRun(10_000, deliver); n > 0 {
		t.Errorf("%v allocations a delivery", n)
	}
}

func TestListRestore(t *testing.T) {
	var u List[int]
	h := new(int)
	for tag := range uint64(5) {
		u.Add(tag+1, tag, h, 0)
	}
	var taken []Entry[int]
	for _, tag := range []uint64{4, 2} {
		d, _ := u.Take(tag)
		taken = append(taken, d)
	}
	u.Restore(taken)
	var got []uint64
	u.TakeThrough(0, func(d Entry[int]) { got = append(got, d.Tag) })
	if want := []uint64{1, 2, 3, 4, 5}; !slices.Equal(got, want) {
		t.Errorf("outstanding %v, want %v", got, want)
	}
	u.Add(6, 5, h, 0)
	if _, ok := u.Take(6); !ok {
		t.Error("nothing can be added after restore")
	}
}

func TestListReleasesMemoryBeforeItIsEmpty(t *testing.T) {
	const n = 4 * maxKept
	for _, kept := range []uint64{1, n} {
		var l List[int]
		for tag := uint64(1); tag <= n; tag++ {
			l.Add(tag, tag, new(int), 0)
		}
		for tag := uint64(1); tag <= n; tag++ {
			if tag != kept {
				l.Take(tag)
			}
		}
		if l.Len() != 1 || !l.Has(kept) || cap(l.backing) > maxKept {
			t.Errorf("keeping tag %d: %d entries in an array of %d", kept, l.Len(), cap(l.backing))
		}
	}
}
