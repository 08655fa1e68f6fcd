package queue

import (
	"bytes"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/level"
)

// offloadedStream is archivedStream with segment 1 offloaded, and segment 2 recalled.
func offloadedStream(t testing.TB) *group {
	g := archivedStream(t)
	g.do(OffloadSegment{1, 1, 7, "c"}, OffloadSegment{1, 2, 7, "d"}, RecallSegment{1, 2})
	return g
}

func TestCommandsThatDoNotMatchASegmentsTierChangeNothing(t *testing.T) {
	for _, c := range []struct {
		name    string
		command Command
		want    Status
	}{
		{"another checksum", OffloadSegment{1, 2, 8, "c"}, Stale},
		{"a pending segment", OffloadSegment{1, 3, 0, "c"}, Stale},
		{"an unknown segment", OffloadSegment{1, 9, 7, "c"}, Stale},
		{"another stream", OffloadSegment{2, 2, 7, "c"}, Stale},
		{"no uploader", OffloadSegment{1, 2, 7, ""}, Stale},
		{"a long uploader", OffloadSegment{1, 2, 7, strings.Repeat("c", 256)}, Stale},
		{"a second upload", OffloadSegment{1, 1, 7, "other"}, Repeated},
		{"a second recall", RecallSegment{1, 2}, Repeated},
		{"a recall in another stream", RecallSegment{2, 1}, Stale},
		{"a loss", LoseSegment{Queue: 1, Number: 1}, Stale},
		{"giving up", GiveUpSegment{Queue: 1, Number: 1, ByOperator: true}, Stale},
	} {
		g := offloadedStream(t)
		g.do(Configure{2, Settings{VHost: "/", Name: "other", Stream: true}})
		before := g.state.Hash()
		if got := g.do(c.command)[0].Status; got != c.want || g.state.Hash() != before {
			t.Errorf("%s: the status is %v, want %v and no change", c.name, got, c.want)
		}
	}
}

func TestTieringRaisesTheLevelTo5(t *testing.T) {
	tiered := streamSettings
	tiered.Local = LocalLimits{MaxAge: Limit{Set: true, N: 5}, MaxBytes: Limit{Set: true}}
	for _, c := range []Command{OffloadSegment{1, 1, 7, "c"}, RecallSegment{1, 1}, Configure{1, tiered}} {
		g := archivedStream(t)
		g.do(c)
		if s := restored(t, g.state); s.Level() != level.Fifth || s.Queue(1).Settings() != g.state.Queue(1).Settings() {
			t.Errorf("after %+v, a snapshot has level %d and the settings %+v", c, s.Level(), s.Queue(1).Settings())
		}
	}
}

func TestAFrozenGroupOffloadsAndRecallsWithoutDamage(t *testing.T) {
	g := archivedStream(t)
	g.do(Freeze{Epoch: 1, Frozen: true})
	for _, c := range []Command{OffloadSegment{1, 1, 7, "c"}, RecallSegment{1, 1}} {
		if got := g.do(c)[0].Status; got != Applied || g.state.FreezeState().Damaged {
			t.Errorf("%+v: %v, %+v", c, got, g.state.FreezeState())
		}
	}
}

// The model is the tier of each segment by checksum, which a segment keeps when it is given up and returns. Parts have the checksum 0.
func TestTiersAgainstAModel(t *testing.T) {
	type tier struct {
		offloaded bool
		uploader  string
	}
	for seed := range uint64(10) {
		rng, f := rand.New(rand.NewPCG(seed, 0)), newLossFixture(t, level.Fifth, 8)
		f.do(Purge{Queue: 1, Through: lossSegment}) // its checksum is 0
		model := make(map[uint64]tier)
		for range 60 {
			listed, lost := f.state.Segments(), f.state.LostSegments()
			listed = slices.DeleteFunc(listed, func(s Segment) bool { return s.Checksum == 0 })
			if len(listed) == 0 {
				break
			}
			s, repairs, repaired := listed[rng.IntN(len(listed))], f.state.SegmentRepairs(), false
			before, frozen := f.state.AppendSnapshot(nil), f.state.StartSnapshot()
			switch n := rng.IntN(20); {
			case n < 9:
				uploader := string(rune('a' + rng.IntN(2)))
				f.do(OffloadSegment{1, s.Number, s.Checksum, uploader})
				if !s.Offloaded {
					model[s.Checksum] = tier{true, uploader}
				}
			case n < 14:
				f.do(RecallSegment{1, s.Number})
				model[s.Checksum], repaired = tier{false, s.Uploader}, s.Offloaded
			case n < 16 && !s.Offloaded:
				f.giveUp(rng, s)
				repaired = true
			case n < 19 && len(lost) > 0:
				f.returnSegment(lost[0])
				repaired = true
			case n == 19:
				oldest, _ := f.state.Queue(1).SegmentFrom(0)
				f.do(Purge{Queue: 1, Through: oldest.Last})
			}
			if (f.state.SegmentRepairs() != repairs) != repaired {
				t.Fatalf("seed %d: SegmentRepairs went from %d to %d", seed, repairs, f.state.SegmentRepairs())
			}
			frozen.Encode(math.MaxInt)
			frozen.End()
			if !bytes.Equal(slices.Concat(slices.Collect(frozen.Parts)...), before) {
				t.Fatalf("seed %d: a copy-on-write snapshot includes later changes", seed)
			}
			if rng.IntN(3) == 0 {
				f.restart()
			}
			local := slices.DeleteFunc(f.state.Segments(), func(s Segment) bool { return s.Offloaded })
			if got := f.state.LocalSegments(); !slices.Equal(got, local) {
				t.Fatalf("seed %d: the local segments are %v, want %v", seed, got, local)
			}
			count, size := 0, uint64(0)
			for _, s := range slices.Concat(f.state.Segments(), f.state.LostSegments()) {
				if got := (tier{s.Offloaded, s.Uploader}); got != model[s.Checksum] {
					t.Fatalf("seed %d: segment %d has the tier %+v, want %+v", seed, s.Number, got, model[s.Checksum])
				}
				if s.Offloaded {
					count, size = count+1, size+s.Bytes
				}
			}
			if gotCount, gotSize := f.state.Queue(1).Offloaded(); gotCount != count || gotSize != size {
				t.Fatalf("seed %d: %d segments with %d bytes are offloaded, want %d with %d", seed, gotCount, gotSize, count, size)
			}
		}
	}
}
