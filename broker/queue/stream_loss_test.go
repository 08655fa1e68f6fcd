package queue

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
)

// lossFixture is a stream of single messages with owners. Each segment has 200 of them.
type lossFixture struct {
	*testing.T
	state *State
	index uint64
}

const lossSegment = 200

func newLossFixture(t *testing.T, at uint64, segments uint64) *lossFixture {
	f := &lossFixture{T: t, state: NewState()}
	f.do(Level{Level: at}, Configure{Queue: 1, Settings: Settings{VHost: "/", Name: "s", Stream: true}})
	for n := range segments + 1 {
		var b Builder
		for i := range lossSegment {
			b.Add([]ID{1}, &Message{Body: make([]byte, 1+i%7), TTL: NoTTL, Extensions: Extensions(nil).AppendOwner(Owner(1 + i%3))})
		}
		f.apply(b.Seal(Session{Incarnation: 1, Epoch: 1}, n+1))
		if n < segments {
			f.do(CommitSegment{Queue: 1, Number: f.do(CloseSegment{Queue: 1, Last: (n + 1) * lossSegment}).Seq, Size: 1, Checksum: n})
		}
	}
	return f
}

func (f *lossFixture) do(commands ...Command) Result { return f.apply(EncodeCommands(commands...)) }

func (f *lossFixture) apply(batch []byte) Result {
	f.Helper()
	commands, err := Decode(batch)
	if err != nil {
		f.Fatal(err)
	}
	f.index++
	results, _ := f.state.Apply(Entry{Index: f.index, Term: 1, AppendedAt: time.Unix(1, 0), Commands: commands})
	if q := f.state.Queue(1); q != nil {
		if ledger := q.Ledger(); !ledger.Balanced() {
			f.Fatalf("the ledger does not balance after %v: %+v", commands, ledger)
		}
	}
	return results[0]
}

func (f *lossFixture) restart() {
	f.Helper()
	restored, err := RestoreState(f.state.AppendSnapshot(nil))
	if err != nil || restored.Hash() != f.state.Hash() {
		f.Fatalf("the snapshot does not restore the state: %v", err)
	}
	f.state = restored
}

func (f *lossFixture) count(c Counter) uint64 {
	ledger := f.state.Queue(1).Ledger()
	return ledger.Count(c)
}

// Segments and their parts are lost and returned in any order. Returning everything restores the messages, the ledger and the usage.
func TestReturnedSegmentsUndoTheirLosses(t *testing.T) {
	for seed := range uint64(30) {
		rng, f := rand.New(rand.NewPCG(seed, 0)), newLossFixture(t, level.Fifth, 3)
		ledger, usage := f.state.Queue(1).Ledger(), f.state.Usage()
		for range 20 {
			listed, lost := f.state.Segments(), f.state.LostSegments()
			if len(lost) > 0 && (len(listed) == 0 || rng.IntN(3) == 0) {
				f.returnSegment(lost[rng.IntN(len(lost))])
			} else {
				f.giveUp(rng, listed[rng.IntN(len(listed))])
			}
			if rng.IntN(3) == 0 {
				f.restart()
			}
		}
		for len(f.state.LostSegments()) > 0 {
			f.returnSegment(f.state.LostSegments()[0])
		}
		after, now := f.state.Queue(1).Ledger(), f.state.Usage()
		if !slices.Equal(after.Counts, ledger.Counts) || !maps.Equal(now.Owners, usage.Owners) || !maps.Equal(now.VHosts, usage.VHosts) {
			t.Fatalf("seed %d: the ledger is %v and the usage %v, want %v and %v", seed, after, now, ledger, usage)
		}
	}
}

func (f *lossFixture) giveUp(rng *rand.Rand, s Segment) {
	c, reason := GiveUpSegment{Queue: 1, Number: s.Number, ByOperator: rng.IntN(2) == 0}, DiscardedCorrupt
	if c.ByOperator {
		reason = DiscardedByOperator
	}
	longest := []uint64{1, 40}[rng.IntN(2)] // 100 parts of one message exceed the limit of LoseSegment
	for first := s.First + 1; first <= s.Last; {
		last := min(first+rng.Uint64N(longest), s.Last)
		c.Keep, first = append(c.Keep, Segment{First: first, Last: last, Bytes: last + 1 - first}), last+2
	}
	before := f.count(reason)
	if r := f.do(c); r.Status != Applied || r.Count == 0 || f.count(reason) != before+r.Count {
		f.Fatalf("giving up %+v: %+v", s, r)
	}
}

func (f *lossFixture) returnSegment(s Segment) {
	r := f.do(ReturnSegment{Queue: 1, Number: s.Number})
	got, _ := f.state.Queue(1).SegmentFrom(s.First)
	again := f.do(ReturnSegment{Queue: 1, Number: s.Number})
	if s.Number = r.Seq; r.Status != Applied || got != s || again.Status != Stale {
		f.Fatalf("returning %+v: %+v, then %+v, and the stream has %+v", s, r, again, got)
	}
}

func TestOnlyRetentionAndDeletionProveThatASegmentWasRemoved(t *testing.T) {
	for _, at := range []uint64{level.Fourth, level.Fifth} {
		f := newLossFixture(t, at, 3)
		expect := func(after string, want ...bool) {
			t.Helper()
			if at == level.Fifth {
				f.restart()
			}
			for i, removed := range want {
				r := Range{First: uint64(i)*lossSegment + 1, Last: uint64(i+1) * lossSegment}
				if f.state.SegmentRemoved(1, r) != removed || f.state.SegmentRemoved(2, r) {
					t.Errorf("level %d, after %s: segment %d counts as removed: %t", at, after, i+1, !removed)
				}
			}
		}
		f.do(Purge{Queue: 1, Through: lossSegment})
		expect("retention", true, false, false)
		f.do(LoseSegment{Queue: 1, Number: 2})
		expect("a loss", true, false, false)
		f.do(CloseSegment{Queue: 1, Last: 4 * lossSegment}, Purge{Queue: 1, Through: 3*lossSegment + 1})
		expect("retention inside a pending segment", true, true, true, true)
		if lost := f.state.LostSegments(); len(lost) > 0 {
			t.Errorf("level %d: segments can return after retention has passed them: %+v", at, lost)
		}
		f.do(Forget{Queue: 1})
		expect("the deletion", true, true, true, true, false)
	}
}

// Release 0.3.0 left no record of its losses.
func TestASegmentLostBelowLevel5IsNotTakenForRemoved(t *testing.T) {
	f, first := newLossFixture(t, level.Fourth, 3), Range{First: 1, Last: lossSegment}
	f.do(Purge{Queue: 1, Through: lossSegment})
	f.restart()
	if !f.state.SegmentRemoved(1, first) {
		t.Error("the ledger does not prove that retention removed the first segment")
	}
	f.do(LoseSegment{Queue: 1, Number: 2}, Level{Level: level.Fifth})
	f.restart()
	if f.state.SegmentRemoved(1, Range{First: lossSegment + 1, Last: 2 * lossSegment}) || len(f.state.LostSegments()) > 0 {
		t.Error("the lost segment counts as removed, or can return")
	}
}
