package jobids

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/warrenmq/warren/internal/varint"
)

func always(List, uint64) bool { return true }

func TestTableAgainstAList(t *testing.T) {
	for seed := range uint64(10) {
		r, table := rand.New(rand.NewPCG(seed, 1)), new(Table)
		var model []Entry
		var shared [][]byte
		var encoded []byte
		next := uint64(1)
		for step := range 400 {
			for range r.IntN(60) {
				next += 1 + r.Uint64N(2)
				d := Digest{byte(r.IntN(256)), byte(r.IntN(4))}
				table.Take(d)
				table.Assign(Queued, next, d)
				model = append(model, Entry{next, d})
			}
			for range r.IntN(4) {
				first := r.Uint64N(next)
				last := first + r.Uint64N(1<<r.IntN(10))
				table.Free(Queued, first, last)
				model = slices.DeleteFunc(model, func(e Entry) bool { return first <= e.Number && e.Number <= last })
			}
			d := Digest{byte(r.IntN(256))}
			if !slices.Equal(table.QueuedEntries(), model) || table.Taken(d) != slices.ContainsFunc(model, func(e Entry) bool { return e.Digest == d }) {
				t.Fatalf("seed %d, step %d: the table differs from the list", seed, step)
			}
			if !bytes.Equal(slices.Concat(shared...), encoded) {
				t.Fatalf("seed %d, step %d: a snapshot has changed", seed, step)
			}
			if step%20 == 0 {
				shared = table.AppendParts(nil)
				encoded = slices.Concat(shared...)
			}
		}
	}
}

func FuzzRead(f *testing.F) {
	table := new(Table)
	for _, l := range []List{Queued, Scheduled} {
		table.Take(Digest{1})
		table.Assign(l, 7, Digest{1})
	}
	f.Add(slices.Concat(table.AppendParts(nil)...))
	f.Fuzz(func(t *testing.T, data []byte) {
		r := varint.NewReader(data)
		if table := Read(&r, always); r.Done() && !bytes.Equal(slices.Concat(table.AppendParts(nil)...), data) {
			t.Error("the table has another encoding")
		}
	})
}
