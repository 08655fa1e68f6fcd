package queue

import (
	"runtime"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue/internal/archive"
)

var streamSettings = Settings{VHost: "/", Name: "s", Stream: true}

func newLevel4Stream(t testing.TB) *group {
	g := newGroup(t)
	g.do(Level{level.Fourth}, Configure{1, streamSettings})
	return g
}

// archive commits a segment of stream 1 that ends at last, and returns its number.
func (g *group) archive(last uint64) uint64 {
	g.t.Helper()
	number := g.do(CloseSegment{1, last})[0].Seq
	if a := g.do(CommitSegment{Queue: 1, Number: number, Size: 100, Checksum: 7})[0]; a.Status != Applied {
		g.t.Fatalf("commit of segment %d through %d: %v", number, last, a.Status)
	}
	return number
}

// archivedStream has segment 1 with messages 1 to 4, segment 2 with 5 and 6, the pending segment 3 with 7, and message 8. Every message has
// 2 bytes. It also has an offset and a publisher.
func archivedStream(t testing.TB) *group {
	g := newLevel4Stream(t)
	g.publish(q1, "m1", "m2")
	g.b.Add(q1, &Message{Body: []byte("m3"), TTL: NoTTL, Extensions: Extensions(nil).AppendOwner(9)})
	g.b.Add(q1, entryMessage("m4", named("p", 5)))
	g.seal()
	g.publish(q1, "m5", "m6")
	g.publish(q1, "m7")
	g.publish(q1, "m8")
	g.archive(4)
	g.archive(6)
	g.do(CloseSegment{1, 7}, StoreOffsets{1, []NamedValue{{Name: "c", Value: 3}}})
	return g
}

// streamSeeds returns batches that change archivedStream.
func streamSeeds() [][]byte {
	var b Builder
	b.Add(q1, entryMessage("duplicate", named("p", 5)))
	b.Add(q1, entryMessage("new", named("p", 6)))
	return [][]byte{
		b.Seal(Session{2, 1}, 1),
		EncodeCommands(Restore{Queue: 1, Backup: 7, Next: 3, Copy: &StreamCopy{Offsets: []NamedValue{{Name: "a", Value: 1}}}}),
		EncodeCommands(CommitSegment{1, 3, 10, 11}, CloseSegment{1, 8}),
		EncodeCommands(LoseSegment{Queue: 1, Number: 1, Keep: []Segment{{First: 1, Last: 1, Bytes: 2}, {First: 3, Last: 4, Bytes: 4}}}),
		EncodeCommands(OffloadSegment{1, 1, 7, "c"}, OffloadSegment{1, 2, 7, "d"}, RecallSegment{1, 2}),
		EncodeCommands(StoreOffsets{1, []NamedValue{{Name: "a", Value: 1}, {Name: "", Value: 2}}}, DeleteOffset{1, "c"}),
		EncodeCommands(Restore{Queue: 1, Backup: 5},
			RestoreTracking{1, 5, 0, []NamedValue{{Name: "a", Value: 1}}, []NamedValue{{Name: "q", Value: 2}}}),
	}
}

func TestCommitSegmentDoesNothingAfterTheRangeChanged(t *testing.T) {
	for name, change := range map[string]Command{
		"retention":       Purge{Queue: 1, Through: 7},
		"loss":            Settle{1, Corrupt, []Range{{First: 7, Last: 7}}, UnknownBytes},
		"forced recovery": Renew{1, 1},
		"deletion":        Forget{1},
	} {
		g := archivedStream(t)
		changes := g.state.SegmentChanges()
		g.do(change)
		if pending := g.state.PendingSegments(); pending != nil || g.state.SegmentChanges() == changes {
			t.Errorf("%s: pending segments %+v, %d changes before and %d after", name, pending, changes, g.state.SegmentChanges())
		}
		before := g.state.Hash()
		if a := g.do(CommitSegment{Queue: 1, Number: 3})[0]; a.Status == Applied || g.state.Hash() != before {
			t.Errorf("%s: the commit changed the state: %+v", name, a)
		}
	}
}

func TestNextBoundary(t *testing.T) {
	never := SegmentLimits{Bytes: 100, MinBytes: 100, Runs: 100, Age: time.Hour}
	for _, c := range []struct {
		name   string
		limits SegmentLimits
		own    Limit
		want   uint64
	}{
		{"no limit is reached", never, Limit{}, 0},
		{"the run that reaches the size is the last", SegmentLimits{Bytes: 5, Runs: 100, Age: time.Hour}, Limit{}, 4},
		{"the number of runs is limited", SegmentLimits{Bytes: 100, Runs: 1, Age: time.Hour}, Limit{}, 2},
		{"an old segment ends at a forced recovery", SegmentLimits{Bytes: 100, Runs: 100, Age: time.Second}, Limit{}, 6},
		{"an old segment needs the minimum size", SegmentLimits{Bytes: 100, MinBytes: 50, Runs: 100}, Limit{}, 0},
		{"the stream's own size is lower", SegmentLimits{Bytes: 100, Runs: 100, Age: time.Hour}, Limit{true, 1}, 2},
		{"the stream's own size has a minimum", SegmentLimits{Bytes: 100, MinBytes: 5, Runs: 100, Age: time.Hour}, Limit{true, 1}, 4},
	} {
		g := newStream(t, Settings{SegmentBytes: c.own})
		for range 3 {
			g.publish(q1, "aa", "bb")
		}
		g.do(Renew{1, 1})
		g.publish(q1, "cc")
		if got, due := g.state.Queue(1).NextBoundary(c.limits, g.now); got.Last != c.want || due != (c.want > 0) {
			t.Errorf("%s: %+v, %v; want the boundary %d", c.name, got, due, c.want)
		}
	}
}

func TestRetentionRemovesWholeSegments(t *testing.T) {
	g := archivedStream(t)
	q := g.state.Queue(1)
	for bytes, want := range map[uint64]uint64{1: 4, 8: 4, 9: 6, 13: 7} {
		if h, ok := q.Head(bytes); !ok || h.Last != want || h.Bytes != 2*want {
			t.Errorf("the head of %d bytes: %+v, %v; want the first %d messages", bytes, h, ok, want)
		}
	}
	var reported, located uint64
	g.state.ObserveRemovals(scriptTerm, func(r *Removal) {
		reported += r.Count
		for range r.Messages {
			located++
		}
	})
	if a := g.do(Purge{Queue: 1, Through: 5})[0]; a.Count != 4 || q.First() != 5 || reported != 4 || located != 0 {
		t.Errorf("removed %d, first %d, reported %d with %d locations; want 4, 5, 4 and 0", a.Count, q.First(), reported, located)
	}
}

func TestSettlingASegmentReferenceLosesTheSegment(t *testing.T) {
	g := archivedStream(t)
	it, _ := g.state.Queue(1).Lookup(5)
	g.do(g.state.Settling(map[uint64][]uint32{it.Ref.Index: nil})...)
	ledger := g.state.Queue(1).Ledger()
	if next, _ := g.state.Queue(1).After(4); next.Seq != 7 || ledger.Count(DiscardedInRecovery) != 2 || !ledger.Balanced() {
		t.Errorf("message %d follows 4, and the ledger is %+v", next.Seq, ledger)
	}
}

func TestLoseSegmentRejectsInvalidParts(t *testing.T) {
	for _, keep := range [][]Segment{
		{{First: 1, Last: 5}}, {{First: 0, Last: 1}}, {{First: 3, Last: 2}}, {{First: 1, Last: 2}, {First: 2, Last: 3}}, {{First: 1, Last: 1, Oldest: 1}},
	} {
		g := archivedStream(t)
		if a := g.do(LoseSegment{Queue: 1, Number: 1, Keep: keep})[0]; a.Status != Stale || g.state.Queue(1).Messages() != 8 {
			t.Errorf("keeping %+v: %+v", keep, a)
		}
	}
}

// A forced recovery may lose entries that closed segments. Their files may still exist, so their numbers are not used again.
func TestSegmentNumbersSkipAheadAfterAForcedRecovery(t *testing.T) {
	g := archivedStream(t)
	g.do(Renew{1, 1})
	if number := g.archive(7); number != 1<<epochShift+1 {
		t.Errorf("segment number %#x", number)
	}
}

func TestArchivedMessagesTakeNoMemory(t *testing.T) {
	const messages, limit = 10_000_000, 10 << 20
	g := newLevel4Stream(t)
	q, limits := g.state.Queue(1), DefaultSegmentLimits()
	heap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	before := heap()
	for q.next <= messages {
		// Applying ten million entries is too slow for a unit test, so only the first segment has one run per message.
		count := uint32(1)
		if q.next > uint64(limits.Runs) {
			count = uint32(limits.Runs)
		}
		for range uint32(limits.Runs) / count {
			g.index++
			q.push(run{index: g.index, at: g.now.UnixNano(), first: q.next, count: count, live: count}, nil)
			q.next += uint64(count)
		}
		g.archive(q.next - 1)
	}
	grown, snapshot := heap()-before, len(g.state.AppendSnapshot(nil))
	if segments, n, _ := q.Archived(); n < messages || grown > limit/10 || snapshot > 64*segments+256 {
		t.Errorf("%d messages in %d segments take %d bytes of memory and %d in a snapshot", n, segments, grown, snapshot)
	}
}

func TestMalformedSegmentsInASnapshotAreRejected(t *testing.T) {
	for name, damage := range map[string]func(*State, *archive.List){
		"overlapping segments":     func(_ *State, a *archive.List) { a.Files()[1].First = 4 },
		"a segment overlaps runs":  func(_ *State, a *archive.List) { a.Files()[1].Last = 7 },
		"a repeated number":        func(_ *State, a *archive.List) { a.Files()[1].Number = 1 },
		"a number above the last":  func(s *State, _ *archive.List) { s.segments.Last = 2 },
		"a pending end out of log": func(_ *State, a *archive.List) { a.Pending.Last = 9 },
		"too many owned bytes":     func(_ *State, a *archive.List) { a.Files()[0].Owners = []archive.Share{{Owner: 9, Bytes: 100}} },
	} {
		s := archivedStream(t).state
		damage(s, &s.Queue(1).stream.archive)
		if _, err := RestoreState(s.AppendSnapshot(nil)); err == nil {
			t.Errorf("%s: the snapshot was accepted", name)
		}
	}
}
