package lineage

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/warrenmq/warren/internal/varint"
)

// log applies entries, with an election now and then. Each election takes an index that the history does not see.
type log struct {
	History
	term, index uint64
}

func (l *log) run(rng *rand.Rand, now *int64, entries int) (points []Point) {
	for i := range entries {
		if i == 0 || rng.IntN(4) == 0 {
			l.term, l.index = l.term+1, l.index+1
		}
		l.index, *now = l.index+1, *now+1
		l.Note(l.term, l.index, *now)
		points = append(points, l.Last())
	}
	return points
}

func TestACopyContainsExactlyTheEntriesFromBeforeIt(t *testing.T) {
	for seed := range uint64(200) {
		rng, now := rand.New(rand.NewPCG(seed, 0)), int64(0)
		var original log
		shared := original.run(rng, &now, 1+rng.IntN(20))
		r := varint.NewStrictReader(original.Append(nil))
		restored := log{Read(&r), original.term, original.index}
		if rng.IntN(2) == 0 { // the disk was copied while the node ran
			original.term--
			original.index--
		}
		lost := original.run(rng, &now, 1+rng.IntN(20))
		restored.run(rng, &now, rng.IntN(40))
		for _, p := range append(shared, Point{}) {
			if !restored.Contains(p) || !original.Contains(p) {
				t.Fatalf("seed %d: the shared entry %+v is missing", seed, p)
			}
		}
		for _, p := range lost {
			last := shared[len(shared)-1]
			if index, later := restored.Shared(p); index != last.Index || later <= lost[len(lost)-1].Began {
				t.Fatalf("seed %d: the histories part after %d, at %d; want %+v", seed, index, later, last)
			}
			if index, _ := original.Shared(p); index != p.Index {
				t.Fatalf("seed %d: the original shares %d with its own entry %+v", seed, index, p)
			}
			if restored.Contains(p) || !original.Contains(p) {
				t.Fatalf("seed %d: only the original should have %+v", seed, p)
			}
		}
	}
}

func TestAnEntryThatIsTooOldToVerifyIsNotContained(t *testing.T) {
	var h History
	for term := range uint64(maxTerms + 1) {
		h.Note(term+1, term+1, 7)
	}
	if h.Contains(Point{1, 7, 1}) || !h.Contains(Point{2, 7, 2}) {
		t.Errorf("the history starts at %+v", h.terms[0])
	}
}

func FuzzRead(f *testing.F) {
	var h History
	h.Note(3, 9, 1e18)
	f.Add(h.Append(nil))
	f.Fuzz(func(t *testing.T, data []byte) {
		r := varint.NewStrictReader(data)
		if h := Read(&r); r.Done() && !bytes.Equal(h.Append(nil), data) {
			t.Errorf("%x is encoded again as %x", data, h.Append(nil))
		}
	})
}
