package lineage

import (
	"testing"

	"github.com/warrenmq/warren/internal/varint"
)

const recovery = 1 << RecoveryEpochShift

func TestHonors(t *testing.T) {
	p := Point{Term: 5, Began: 50, Index: 100}
	for _, c := range []struct {
		name           string
		terms          []Point
		since          uint64
		history, trail bool
	}{
		{"the log has the entry", []Point{{5, 50, 100}, {6, 60, 200}}, 0, true, true},
		{"the queue has arrived later", []Point{{5, 50, 100}, {6, 60, 200}}, 101, false, false},
		{"a revert", []Point{{5, 50, 90}, {900, 90, 200}}, 0, false, false},
		{"a recovery has lost the entry", []Point{{5, 50, 90}, {recovery, 90, 200}}, 0, true, true},
		{"a recovery has committed entries that the term may have replaced", []Point{{4, 40, 80}, {recovery, 90, 200}}, 0, false, false},
		{"a recovery has lost everything", []Point{{recovery, 90, 200}}, 0, true, false},
		{"a recovery, and the queue has arrived later", []Point{{5, 50, 90}, {recovery, 90, 200}}, 95, false, false},
		{"a revert, then a recovery", []Point{{5, 50, 90}, {900, 90, 200}, {recovery, 99, 300}}, 0, false, false},
		{"a repeated term, then a recovery", []Point{{5, 70, 200}, {recovery, 99, 300}}, 0, false, false},
	} {
		h := &History{c.terms}
		r := varint.NewReader(Trail("").Extend(h, c.since).Append(nil))
		if history, trail := h.Honors(p, c.since), ReadTrail(&r).Honors(p); history != c.history || trail != c.trail {
			t.Errorf("%s: the history says %v and its trail %v, want %v and %v", c.name, history, trail, c.history, c.trail)
		}
	}
}

func TestATrailKeepsTheLatestTerms(t *testing.T) {
	var trail Trail
	for term := range uint64(MaxTrail + 1) {
		trail = trail.Extend(&History{[]Point{{Term: term, Index: 1}}}, 0)
	}
	if trail.Honors(Point{Term: 0, Index: 1}) || !trail.Honors(Point{Term: 1, Index: 1}) {
		t.Errorf("the trail has %d terms, want the latest %d", len(trail)/pointBytes, MaxTrail)
	}
}
