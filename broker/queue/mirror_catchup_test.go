package queue

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
)

func newLevel6Pair(t testing.TB, queues ...Settings) *testPair {
	p := newTestPair(t, queues...)
	p.source.do(Level{Level: level.Sixth})
	p.copy.do(Level{Level: level.Sixth})
	return p
}

// fill publishes each message in an entry of its own.
func (g *siteGroup) fill(id ID, count, size int) {
	for range count {
		g.publish(id, Message{Body: make([]byte, size), TTL: NoTTL})
	}
}

func (g *siteGroup) expect(id ID, kind listKind, want ...uint64) {
	g.t.Helper()
	var got []uint64
	for _, m := range g.held(id) {
		if m.kind == kind {
			got = append(got, m.number)
		}
	}
	if !slices.Equal(got, want) {
		g.t.Errorf("queue %d has the %v %v, want %v", id, kind, got, want)
	}
}

func corrupt(id ID, first, last uint64) Settle {
	return Settle{Queue: id, Kind: Corrupt, Ranges: []Range{{First: first, Last: last}}, Bytes: UnknownBytes}
}

func (g *siteGroup) giveUpOldestSegment(id ID) {
	for s := range g.state.Queue(id).Segments(0) {
		g.do(GiveUpSegment{Queue: id, Number: s.Number, ByOperator: true})
		return
	}
}

// promotedWithLosses has every field of level 6.
func promotedWithLosses(t testing.TB) *siteGroup {
	p := newLevel6Pair(t, Settings{MaxLength: Limit{Set: true, N: 1}}, Settings{Stream: true})
	p.source.fill(1, 3, 10)
	p.source.fill(2, 2, 10)
	p.source.do(corrupt(1, 1, 1), corrupt(2, 1, 1))
	p.primary.freeze(true)
	p.primary.freeze(false)
	return p.source
}

func TestQueuesShareTheAdditions(t *testing.T) {
	p := newLevel6Pair(t, Settings{Stream: true}, Settings{}, Settings{})
	p.source.fill(1, 20, 1000)
	p.source.archive(1, 10)
	p.source.fill(2, 20, 1000)
	p.source.fill(3, 2, 10)
	p.primary.share = 2000
	for _, piece := range p.pieces() {
		p.standby.mustWrite(piece)
		a, b, small := p.copy.state.Queue(1).Messages(), p.copy.state.Queue(2).Messages(), p.copy.state.Queue(3).Messages()
		if small != 2 || max(a, b)-min(a, b) > 2 {
			t.Fatalf("the copies have %d, %d and %d messages", a, b, small)
		}
	}
	if got, want := p.copy.held(1), p.source.held(1); !slices.Equal(got, want) {
		t.Errorf("the stream has %d messages, want %d", len(got), len(want))
	}
}

func TestTheCopyKeepsWhatTheSourceLoses(t *testing.T) {
	p := newLevel6Pair(t, Settings{DeadLetters: true})
	p.source.fill(1, 8, 10)
	later := Message{TTL: NoTTL, Extensions: Extensions(nil).WithDue(MaxDue, "")}
	p.source.publish(1, later, later)
	p.source.do(Settle{Queue: 1, Kind: Reject, Ranges: []Range{{First: 7, Last: 8}}, Bytes: UnknownBytes})
	p.round()
	p.source.fill(1, 2, 10)
	first := []Range{{First: 1, Last: 1}}
	p.source.do(ackOf(1, 3, 3), corrupt(1, 2, 4), corrupt(1, 9, 9), ackOf(1, 5, 5),
		DropScheduled{Queue: 1, As: DiscardedCorrupt, Ranges: first}, DropDeadLetters{Queue: 1, As: DeadLetterCorrupt, Ranges: first},
		CancelScheduled{Queue: 1, Ranges: []Range{{First: 2, Last: 2}}}, DeadLettered{Queue: 1, Ranges: []Range{{First: 2, Last: 2}}})
	p.source.reload()
	p.round()
	p.copy.expect(1, queuedList, 1, 2, 4, 6, 10)
	p.copy.expect(1, scheduledList, 1)
	p.copy.expect(1, deadList, 1)
	p.source.do(Purge{Queue: 1, Through: 9})
	p.round()
	p.copy.expect(1, queuedList, 10)
}

func TestTheCopyKeepsMessagesThatAreGivenUpOrLostAsDeadLetters(t *testing.T) {
	p := newLevel6Pair(t, Settings{DeadLetters: true})
	p.source.fill(1, 4, 10)
	p.round()
	remove := func(kind SettleKind, seq uint64) Command {
		return Settle{Queue: 1, Kind: kind, Ranges: []Range{{First: seq, Last: seq}}, Bytes: UnknownBytes}
	}
	if p.source.do(remove(Expire, 3)); p.source.state.LostQueues() != 0 {
		t.Error("a queue without losses counts as lost")
	}
	p.source.do(MarkLost{Queue: 1}, remove(Delete, 1), remove(Delete, 2),
		DropDeadLetters{Queue: 1, As: DeadLetterCorrupt, Ranges: []Range{{First: 1, Last: 1}}})
	p.round()
	if p.copy.expect(1, queuedList, 1, 3, 4); p.source.state.LostQueues() != 1 {
		t.Error("the queue does not count as lost")
	}
}

func TestAThawNotesAQueueThatAwaitsRemovals(t *testing.T) {
	p := newLevel6Pair(t, Settings{MaxLength: Limit{Set: true, N: 4}})
	p.source.fill(1, 2, 10)
	p.round()
	p.source.do(ackOf(1, 2, 2))
	p.source.fill(1, 2, 10)
	p.standby.mustWrite(p.pieces()[0])
	p.copy.reload()
	p.standby.freeze(false)
	if next, messages, _ := p.copy.state.Excess(1); next != 5 || messages != 4 {
		t.Errorf("the excess is %d messages below %d", messages, next)
	}
}

func TestQueuesAboveTheirShareStillShareReads(t *testing.T) {
	const queues, entries = 20, 8
	p := newLevel6Pair(t, make([]Settings, queues)...)
	for n := range entries {
		var b Builder
		for id := range ID(queues) {
			b.Add([]ID{id + 1}, &Message{Body: make([]byte, 1000), TTL: NoTTL})
			b.Add([]ID{id + 1}, &Message{Body: make([]byte, n%2*2000), TTL: NoTTL})
		}
		p.source.publishBuilt(&b)
	}
	p.primary.share = 4000
	if p.round(); p.source.reads > 4*entries || !slices.Equal(p.copy.held(queues), p.source.held(queues)) {
		t.Errorf("%d reads of %d entries have copied %d messages", p.source.reads, entries, len(p.copy.held(queues)))
	}
}

func TestTheCopyOfAStreamKeepsLostSegmentsUntilRetentionPassesThem(t *testing.T) {
	p := newLevel6Pair(t, Settings{Stream: true})
	p.source.fill(1, 7, 10)
	for range 3 {
		p.source.archive(1, 2)
	}
	p.round()
	p.source.giveUpOldestSegment(1)
	p.source.reload()
	p.round()
	p.copy.expect(1, queuedList, 1, 2, 3, 4, 5, 6, 7)
	p.source.do(Purge{Queue: 1, Through: 4})
	p.source.giveUpOldestSegment(1)
	p.round()
	p.copy.expect(1, queuedList, 5, 6, 7)

	// After a switchover, the old primary is no complete copy.
	p.primary.freeze(true)
	p.standby.freeze(false)
	pieces, _ := p.standby.capture(p.primary, nil, func() {})
	if statuses := p.primary.write(pieces...); !slices.Contains(statuses, Stale) {
		t.Errorf("the old primary follows with the statuses %v", statuses)
	}
}

func TestKeepStepsCoverAllButTheLostNumbers(t *testing.T) {
	defer func(was int) { pieceBytes = was }(pieceBytes)
	pieceBytes = 16
	for seed := range uint64(500) {
		rng := rand.New(rand.NewPCG(seed, 0))
		draw := func() (list []Range) {
			for n := uint64(1); n <= 30; n++ {
				if rng.IntN(3) == 0 {
					list = append(list, Range{First: n, Last: n})
				}
			}
			return joinRanges(list, nil)
		}
		has := func(list []Range, n uint64) bool {
			return slices.ContainsFunc(list, func(r Range) bool { return r.First <= n && n <= r.Last })
		}
		live, lost, last := draw(), draw(), rng.Uint64N(33)
		var covered, kept []Range
		keepSteps(queuedList, last, slices.Values(live), lost, func(step mirrorStep) bool {
			r := newReader(step.append(nil))
			c := r.mirrorStep().(*keepLive)
			if !r.Done() {
				t.Fatalf("seed %d: the step %+v is malformed", seed, step)
			}
			covered, kept = append(covered, Range{First: c.after + 1, Last: c.through}), append(kept, c.live...)
			return true
		})
		for n := uint64(1); n <= 40; n++ {
			if want := n <= last && !has(lost, n); has(covered, n) != want || has(kept, n) != (want && has(live, n)) {
				t.Fatalf("seed %d, number %d: covered %v, kept %v; live %v, lost %v, last %d", seed, n, covered, kept, live, lost, last)
			}
		}
	}
}

func TestLostRangesAreLimited(t *testing.T) {
	var list []Range
	for n := range uint64(3 * maxLostRanges) {
		list = append(list, Range{First: 1 + n*n*2, Last: 1 + n*n*2})
	}
	joined := joinRanges(list, nil)
	if left := slices.Collect(without(slices.Values(list), joined)); len(joined) > maxLostRanges || len(left) > 0 {
		t.Errorf("%d ranges, which lack %v", len(joined), left)
	}
}

func TestEarlyRemovalsFreeOnlyWhatTheSourceHasRemoved(t *testing.T) {
	p := newLevel6Pair(t, Settings{Stream: true}, Settings{})
	p.source.fill(1, 3, 10)
	p.source.fill(2, 3, 10)
	p.round()
	since := p.since
	p.source.fill(1, 3, 10)
	p.source.fill(2, 3, 10)
	p.source.do(Purge{Queue: 1, Through: 4}, ackOf(2, 1, 1), ackOf(2, 3, 4))
	round := func(early, streamsOnly bool) {
		p.since, p.primary.early, p.primary.streamsOnly = since, early, streamsOnly
		p.round()
	}
	round(true, true)
	p.copy.expect(1, queuedList)
	p.copy.expect(2, queuedList, 1, 2, 3)
	round(true, false)
	p.copy.expect(2, queuedList, 2)
	round(false, false)
	p.copy.expect(1, queuedList, 5, 6)
	p.copy.expect(2, queuedList, 2, 5, 6)
}

func TestTheCopyCountsMessagesThatRetentionRemovedBeforeTheyCrossed(t *testing.T) {
	p := newLevel6Pair(t, Settings{Stream: true})
	p.source.fill(1, 5, 10)
	p.round()
	for range 2 {
		p.source.fill(1, 20, 10)
		p.source.do(Purge{Queue: 1, Through: p.source.state.Queue(1).NextSeq() - 4})
		p.round()
		got, want := p.copy.state.Queue(1).Ledger(), p.source.state.Queue(1).Ledger()
		if !got.Balanced() || got.Count(DiscardedRetention) != want.Count(DiscardedRetention) ||
			p.copy.state.RemovedBetween(1, 3, 99) != p.source.state.RemovedBetween(1, 3, 99) {
			t.Fatalf("the copy's ledger is %+v, and the source's %+v", got, want)
		}
	}
}

func TestAThawNotesTheQueuesThatAreOverALengthLimit(t *testing.T) {
	two := Limit{Set: true, N: 2}
	p := newLevel6Pair(t, Settings{MaxLength: two}, Settings{MaxLengthBytes: two}, Settings{MaxLength: Limit{Set: true, N: 3}},
		Settings{MaxLength: two, Overflow: RejectPublish}, Settings{})
	for id := range ID(5) {
		p.source.fill(id+1, 3, 10)
	}
	p.round()
	p.standby.freeze(false)
	p.copy.reload()
	for id := range ID(5) {
		next, messages, bytes := p.copy.state.Excess(id + 1)
		if over := next == 4 && messages == 3 && bytes == 30; over != (id < 2) || (!over && next != 0) {
			t.Errorf("queue %d has the excess %d, %d, %d", id+1, next, messages, bytes)
		}
	}
}

func TestAStateFromASnapshotLacksTheEntriesThatFollowedIt(t *testing.T) {
	g := newLevel6Pair(t, Settings{}).source
	earlier, restored := g.state.Lineage().Last(), restored(t, g.state)
	g.fill(1, 1, 10)
	for index := range uint64(5) {
		restored.Apply(Entry{Index: earlier.Index + 2 + index, Term: 2, AppendedAt: g.now.Add(time.Hour)})
	}
	if h := restored.Lineage(); !h.Contains(earlier) || h.Contains(g.state.Lineage().Last()) {
		t.Errorf("the history is %+v", h)
	}
}

func TestPositionsOfARestoredStateEndWithTheSharedHistory(t *testing.T) {
	g := newLevel6Pair(t, Settings{}, Settings{Stream: true}, Settings{}).source
	later := Message{TTL: NoTTL, Extensions: Extensions(nil).WithDue(MaxDue, "")}
	fill := func() {
		g.fill(1, 2, 10)
		g.publish(1, later)
		g.fill(2, 2, 10)
		g.archive(2, 2)
	}
	fill()
	g.fill(3, 1, 10)
	disk, log := restored(t, g.state), slices.Clone(g.log)
	fill()
	copied := g.state.Lineage().Last()
	if got := g.state.PositionsAt(copied); len(got) > 0 {
		t.Errorf("without later messages, the positions are %+v", got)
	}
	g.state, g.log, g.elections = disk, log, 1
	fill()
	want := map[ID]Position{1: {Next: 3, Scheduled: 1}, 2: {Next: 3}}
	if got := g.state.PositionsAt(copied); !reflect.DeepEqual(got, want) {
		t.Errorf("the positions are %+v, want %+v", got, want)
	}
}

func TestMissedMessagesAreCountedIfASegmentOfTheCopySpansThem(t *testing.T) {
	p := newLevel6Pair(t, Settings{Stream: true})
	p.source.fill(1, 5, 10)
	p.round()
	p.source.fill(1, 20, 10)
	p.source.do(Purge{Queue: 1, Through: 22})
	pieces := p.pieces()
	p.standby.mustWrite(pieces[0])
	p.copy.archive(1, 6)
	p.standby.mustWrite(pieces[1:]...)
	p.copy.expect(1, queuedList, 1, 2, 3, 4, 5, 23, 24, 25)
	for from, want := range map[uint64]uint64{3: 17, 6: 17, 10: 13, 23: 0} {
		if got := p.copy.state.RemovedBetween(1, from, 26); got != want {
			t.Errorf("a consumer at %d misses %d messages, want %d", from, got, want)
		}
	}
}
