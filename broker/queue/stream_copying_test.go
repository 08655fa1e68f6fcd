package queue

import (
	"math/rand/v2"
	"testing"

	"github.com/warrenmq/warren/broker/level"
)

func TestAStreamIsCopyingFromBeginToFinish(t *testing.T) {
	for seed := range uint64(200) {
		g, rng := newLevel4Stream(t), rand.New(rand.NewPCG(seed, 1))
		g.do(Level{level.Fifth})
		var copied uint64
		var marked, diverged bool
		for step := range 12 {
			switch n := rng.IntN(16); {
			case n < 5:
				g.entry(EncodeCommands(MarkCopy{Queue: 1, Copy: 7}))
				marked = true
			case n < 8:
				g.entry(EncodeCommands(MarkCopy{Queue: 1}))
				marked = false
			case n < 15:
				if got := g.entry(copyStep(t, copied, copied+3, StreamCopy{}, copied+1))[0].Status; got != Applied {
					t.Fatalf("seed %d, step %d: the copy's step is %v", seed, step, got)
				}
				copied += 3
			default:
				g.publish(q1, "from a client")
				diverged = true
			}
			restored, err := RestoreState(g.state.AppendSnapshot(nil))
			if err != nil {
				t.Fatal(err)
			}
			if want := marked && !diverged; g.state.Queue(1).Copying() != want || restored.Queue(1).Copying() != want {
				t.Fatalf("seed %d, step %d: copying is not %v before and after a snapshot", seed, step, want)
			}
		}
	}
}

func TestMarkingACopyLeavesOtherCopiesAndRestoresAlone(t *testing.T) {
	g := newLevel4Stream(t)
	g.entry(copyStep(t, 0, 3, StreamCopy{}, 1))
	g.do(MarkCopy{Queue: 1, Copy: 8})
	if q := g.state.Queue(1); q.Copying() || q.RestoreProgress().Messages != 3 {
		t.Errorf("another copy has begun, or has replaced the progress: %+v", q.RestoreProgress())
	}

	g = newLevel4Stream(t)
	g.do(MarkCopy{Queue: 1, Copy: 7})
	g.do(Restore{Queue: 1, Backup: 5, Next: 1})
	if got := g.entry(EncodeCommands(MarkCopy{Queue: 1, Copy: 7}))[0].Status; got != Stale {
		t.Errorf("beginning a copy during a restore: %v", got)
	}
	g.do(MarkCopy{Queue: 1})
	if q := g.state.Queue(1); q.Copying() || q.RestoreProgress().Complete {
		t.Errorf("the restore has not replaced the copy, or was finished with it: %+v", q.RestoreProgress())
	}
}
