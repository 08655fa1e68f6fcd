package leader

import (
	"math/rand/v2"
	"sync/atomic"
	"testing"
)

// The highest number is the same as a walk over all that is out would find, and what
// is remembered for it stays in proportion to that.
func TestHighestSeen(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	q := &queueRuntime{allAway: new(atomic.Int64), unacked: make(map[uint64]unackedMessage), back: minHeap[key]{1}}
	s := &sub{q: q}
	var next uint64
	most := 0 // that was out at a time
	for step := range 20_000 {
		switch pick := r.IntN(10); {
		case pick < 5:
			next++
			q.addUnacked(next, unackedMessage{s: s})
		case pick < 6: // one that came back
			if seq := 1 + r.Uint64N(next+1); seq <= next && !q.isUnacked(seq) {
				q.addUnacked(seq, unackedMessage{s: s})
			}
		default:
			for seq := range q.unacked {
				if r.IntN(8) == 0 { // the last ones come back unseen
					for ; next > 0 && r.IntN(5) > 0; next-- {
						q.removeUnacked(s, next)
					}
					break
				}
				q.removeUnacked(s, seq)
				q.seen = max(q.seen, seq)
				break
			}
		}
		next = max(next, q.seen)
		want := q.seen
		for seq := range q.unacked {
			want = max(want, seq)
		}
		if got := q.highestSeen(); got != want {
			t.Fatalf("step %d: %d, want %d", step, got, want)
		}
		most = max(most, len(q.unacked))
		if len(q.above) > 2*most+64 {
			t.Fatalf("step %d: %d remembered, at most %d were out", step, len(q.above), most)
		}
	}
	for seq := range q.unacked {
		q.removeUnacked(s, seq)
	}
	if cap(q.above) > aboveKept || q.highestSeen() != q.seen {
		t.Errorf("with nothing out %d are remembered, the highest is %d", cap(q.above), q.highestSeen())
	}
	before := q.highestSeen()
	q.settings.MaxPriority = 5
	q.addUnacked(next+10, unackedMessage{s: s})
	q.settings.MaxPriority = 0
	q.gatherAbove()
	if got := q.highestSeen(); got != next+10 || before == got {
		t.Errorf("after priorities went: %d, want %d", got, next+10)
	}
}
