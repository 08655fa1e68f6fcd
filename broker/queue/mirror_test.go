package queue

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/internal/statefields"
)

// testPair is a primary and a standby with one group each, and the same queue IDs.
type testPair struct {
	primary, standby *site
	source, copy     *siteGroup
	since            []uint64
}

func newTestPair(t testing.TB, queues ...Settings) *testPair {
	now := time.Unix(1_800_000_000, 0)
	p := &testPair{primary: newSite(t, &now, 1, 0, queues), standby: newSite(t, &now, 1, 0, queues)}
	p.source, p.copy = p.primary.groups[0], p.standby.groups[0]
	p.standby.freeze(true)
	return p
}

func (p *testPair) pieces() (pieces []sitePiece) {
	pieces, p.since = p.primary.capture(p.standby, p.since, func() {})
	return pieces
}

// round runs a quiet round, and returns the size of its pieces.
func (p *testPair) round() (size int) {
	pieces := p.pieces()
	p.standby.mustWrite(pieces...)
	for _, piece := range pieces {
		size += len(piece.data)
	}
	return size
}

func ackOf(id ID, first, last uint64) Settle {
	return Settle{Queue: id, Kind: Ack, Ranges: []Range{{First: first, Last: last}}, Bytes: UnknownBytes}
}

func TestRoundCostFollowsTheChange(t *testing.T) {
	const backlog = 5000
	p := newTestPair(t, Settings{Deduplication: Deduplication{TTL: MaxDeduplicationTTL, Size: backlog}}, Settings{})
	publish := func(n int) {
		m := withID(fmt.Sprint(n))
		m.TTL = time.Hour // keeps the chunks from being packed
		later := Message{TTL: NoTTL, Extensions: Extensions(nil).WithDue(MaxDue-int64(n), "")}
		p.source.publish(1, m, later)
	}
	for n := range backlog {
		publish(n)
	}
	p.source.publish(2, withID("idle"))
	p.source.do(Requeue{Queue: 1, Ranges: []Range{{First: 100, Last: 100}, {First: 200, Last: 200}}})
	p.round()
	if pieces := p.pieces(); len(pieces) > 0 {
		t.Errorf("%d pieces without a change", len(pieces))
	}
	n := backlog
	change := func() {
		n++
		publish(n)
		p.source.do(ackOf(1, 1, uint64(n-backlog)))
	}
	change()
	p.source.reads = 0
	if size := p.round(); size > 300 || p.source.reads != 1 {
		t.Errorf("a small change takes %d bytes and %d log reads", size, p.source.reads)
	}
	// Decoding a run with a TTL allocates, so this also counts the decoded runs.
	if allocs := testing.AllocsPerRun(5, func() { change(); p.round() }); allocs > 2000 {
		t.Errorf("a small change takes %.0f allocations", allocs)
	}
	w := statefields.NewWalker(t, statefields.Standby)
	w.Compare(p.copy.describe(w, 1, 0), p.source.describe(w, 1, 0))
}

func TestSmallQueuesShareReadsAndEntries(t *testing.T) {
	p := newTestPair(t, make([]Settings, 1000)...)
	for range 2 {
		var b Builder
		for id := range ID(1000) {
			b.Add([]ID{id + 1}, &Message{Body: make([]byte, 100), TTL: NoTTL})
		}
		p.source.publishBuilt(&b)
	}
	before := p.copy.index()
	p.round()
	if entries := p.copy.index() - before; p.source.reads != 2 || entries != 1 || p.copy.state.Totals() != p.source.state.Totals() {
		t.Errorf("%d reads and %d entries, totals %+v", p.source.reads, entries, p.copy.state.Totals())
	}
}

func TestMirroredStreamKeepsSizesAndRuns(t *testing.T) {
	p := newTestPair(t, Settings{Stream: true})
	for range 6 {
		p.source.publish(1, withID("a"), withID("bb"), *entryMessage("ccc", StreamEntry{Records: 3}))
	}
	p.source.archive(1, 3)
	p.round()
	if source, q := p.source.state.Queue(1), p.copy.state.Queue(1); q.Bytes() != source.Bytes() || q.kinds.runs() != 6 {
		t.Errorf("%d bytes in %d runs, want %d in 6", q.Bytes(), q.kinds.runs(), source.Bytes())
	}
}

func TestRecordingOutlivesItsQueue(t *testing.T) {
	p := newTestPair(t, Settings{DeadLetters: true})
	p.round()
	r := p.source.state.Record(p.since[0])
	p.source.publish(1, withID("a"))
	p.source.do(Settle{Queue: 1, Kind: Reject, Ranges: []Range{{First: 1, Last: 1}}}, Forget{Queue: 1})
	p.source.publish(1, withID("orphan"), withID("orphan too"))
	changed, deadLettering, err := r.Cut()
	if err != nil || !slices.Equal(changed, []ID{1}) || !slices.Equal(deadLettering, []ID{1}) {
		t.Fatalf("Cut = %v, %v, %v", changed, deadLettering, err)
	}
	if _, err := r.Select(1, Position{}); err != nil {
		t.Fatal(err)
	}
	err = r.Additions(p.source, func(id ID, piece []byte) error { p.standby.mustWrite(sitePiece{id, piece}); return nil })
	if q := p.copy.state.Queue(1); err != nil || q.Messages() != 1 || q.PendingDeadLetters() != 1 {
		t.Errorf("%d messages and %d dead letters: %v", q.Messages(), q.PendingDeadLetters(), err)
	}
}

func TestRecordingIsBounded(t *testing.T) {
	defer func(limit int) { maxRecordedBytes = limit }(maxRecordedBytes)
	maxRecordedBytes = 2 * recordedRunBytes
	p := newTestPair(t, Settings{})
	r := p.source.state.Record(0)
	for range 3 {
		p.source.publish(1, withID("a"))
	}
	if _, _, err := r.Cut(); err == nil || len(p.source.state.recordings) > 0 {
		t.Errorf("Cut = %v, and %d recordings remain", err, len(p.source.state.recordings))
	}
}

func TestDeduplicationFollowsTheAdditionsOfAllGroups(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	primary, standby := newSite(t, &now, 3, 0, mirroredQueues), newSite(t, &now, 1, 0, mirroredQueues)
	standby.freeze(true)
	first, second, copied := primary.groups[1], primary.groups[2], standby.groups[0].state
	first.publish(1, withID("x"))
	second.publish(2, withID("x"))
	first.do(ackOf(1, 1, 1))
	for _, complete := range []bool{false, true} {
		pieces, _ := primary.capture(standby, nil, func() {})
		for _, piece := range pieces {
			standby.mustWrite(piece)
			arrived := copied.Queue(2).Messages() > 0
			if copied.Queue(1).windows.find(0) != nil && !arrived {
				t.Fatal("the standby would drop a resent message that it lacks")
			}
			if arrived && !complete {
				break
			}
		}
	}
	if copied.Queue(1).windows.find(0) == nil {
		t.Error("the round after an incomplete one did not send the window")
	}
}

func TestMirrorReportsWhatItCannotApply(t *testing.T) {
	for _, stream := range []bool{false, true} {
		p := newTestPair(t, Settings{Stream: stream, Deduplication: Deduplication{TTL: 60_000, Size: 9}})
		p.source.publish(1, withID("a"), withID("b"), withID("c"))
		pieces := p.pieces()
		w := statefields.NewWalker(t, statefields.Standby)
		before := p.copy.describe(w, 1, 0)
		if statuses := p.standby.write(pieces[1:3]...); !slices.Equal(statuses, []Status{Gap, Gap}) || p.copy.describe(w, 1, 0) != before {
			t.Errorf("without the messages, the window has the statuses %v", statuses)
		}
		p.primary.freeze(false)
		if statuses := p.primary.write(pieces[0]); statuses[0] != Stale {
			t.Errorf("a group that is not frozen returns %v", statuses)
		}
		p.standby.mustWrite(pieces...)
		p.copy.do(Settle{Queue: 1, Kind: Corrupt, Ranges: []Range{{First: 2, Last: 2}}, Bytes: UnknownBytes})
		p.since = nil
		if statuses := p.standby.write(p.pieces()...); !slices.Contains(statuses, Stale) {
			t.Errorf("a copy that has lost a message returns %v", statuses)
		}
		r := p.source.state.Record(0)
		if _, _, err := r.Cut(); err != nil {
			t.Fatal(err)
		}
		if _, err := r.Select(1, Position{Next: 5}); !errors.Is(err, ErrCopyAhead) {
			t.Errorf("Select of a copy that is ahead = %v", err)
		}
	}
}

func TestMirroredRemovalsAreNoDiscards(t *testing.T) {
	p := newTestPair(t, Settings{})
	p.source.publish(1, withID("a"))
	p.round()
	p.copy.state.ObserveRemovals(1, func(r *Removal) { t.Errorf("reported removal %+v", r) })
	p.copy.state.ObserveLedgers(1, func(_ *Settings, c Counter, _ uint64) { t.Errorf("reported count %s", c.Reason()) })
	p.source.do(Purge{Queue: 1, Through: 1})
	p.round()
	if l := p.copy.state.Queue(1).Ledger(); l.Count(CountSettledOnPrimary) != 1 || l.Sum(ClassDiscarded) != 0 || !l.Balanced() {
		t.Errorf("ledger %+v", l)
	}
}

func TestPresettledMessagesAreMirroredOnlyWhileFrozen(t *testing.T) {
	p := newTestPair(t, Settings{}, Settings{})
	var b Builder
	b.Add([]ID{1, 2}, new(withID("a")))
	reserve := Presettle{Queue: 1, Within: Range{First: 1, Last: 9}, Term: 1}
	p.source.commit(WithPresettle(b.Seal(Session{Incarnation: 1, Epoch: 1}, 1), []Presettle{reserve}))
	check := func(when string, want bool) {
		t.Helper()
		p.round()
		p.copy.do(Mirroring{Epoch: p.standby.epoch})
		p.copy.reload()
		if _, got := p.copy.state.Presettled(1); got != want || p.copy.state.Queue(1).Messages() != 1 {
			t.Errorf("%s: presettled is %v", when, got)
		}
	}
	check("while the leader runs", false)
	p.primary.freeze(true)
	check("while frozen", true)
	p.primary.freeze(false)
	p.source.do(Presettle{Queue: 1, Term: 1})
	check("after the reservation has ended", false)
}

// busyPair returns a pair with random messages, and the pieces of a round that has not been applied.
func busyPair(t testing.TB) (*testPair, []sitePiece) {
	p := newTestPair(t, mirroredQueues...)
	w := traffic{Rand: rand.New(rand.NewPCG(1, 1)), site: p.primary}
	var pieces []sitePiece
	for range 2 {
		p.standby.mustWrite(pieces...)
		for range 150 {
			w.step()
		}
		pieces = p.pieces()
	}
	return p, pieces
}

// fuzzMirror applies batches to copies of one standby, whose state must stay valid.
func fuzzMirror(p *testPair) (apply func(t *testing.T, batch []byte)) {
	snapshot := p.copy.state.AppendSnapshot(nil)
	return func(t *testing.T, batch []byte) {
		s, err := RestoreState(snapshot)
		if err != nil {
			t.Fatal(err)
		}
		g := &siteGroup{t: t, now: new(*p.copy.now), state: s, log: slices.Clip(p.copy.log)}
		g.commit(batch)
		checkLedgers(t, s)
		g.reload()
	}
}

func FuzzMirrorPiece(f *testing.F) {
	p, pieces := busyPair(f)
	for _, piece := range pieces {
		f.Add(uint8(piece.queue), piece.data)
	}
	apply := fuzzMirror(p)
	f.Fuzz(func(t *testing.T, id uint8, piece []byte) {
		var b MirrorBuilder
		if b.Add(ID(id), piece) == nil {
			apply(t, b.Seal(p.standby.epoch))
		}
	})
}

func FuzzMirrorCommands(f *testing.F) {
	p, pieces := busyPair(f)
	for part := range slices.Chunk(pieces, 3) {
		var b MirrorBuilder
		for _, piece := range part {
			if err := b.Add(piece.queue, piece.data); err != nil {
				f.Fatal(err)
			}
		}
		f.Add(b.Seal(p.standby.epoch))
	}
	apply := fuzzMirror(p)
	f.Fuzz(func(t *testing.T, batch []byte) {
		commands, _ := Decode(batch)
		other := func(c Command) bool { _, ok := c.(mirror); return !ok }
		if Verify(batch) != nil || len(commands) == 0 || slices.ContainsFunc(commands[1:], other) {
			return
		}
		if IsControl(batch) && !bytes.Equal(EncodeCommands(commands...), batch) {
			t.Fatal("the commands have another encoding")
		}
		apply(t, batch)
	})
}

func FuzzPosition(f *testing.F) {
	p, _ := busyPair(f)
	for id := range p.copy.state.Queues() {
		at := p.copy.state.Queue(id).Position()
		f.Add(uint8(id), at.Next, at.Scheduled, at.DeadLetter, at.Rest)
	}
	f.Fuzz(func(t *testing.T, id uint8, next, scheduled, deadLetter uint64, rest []byte) {
		r := p.source.state.Record(0)
		if _, _, err := r.Cut(); err != nil {
			t.Fatal(err)
		}
		if _, err := r.Select(ID(id), Position{Next: next, Scheduled: scheduled, DeadLetter: deadLetter, Rest: rest}); err != nil {
			return
		}
		emit := func(id ID, piece []byte) error { return new(MirrorBuilder).Add(id, piece) }
		if err := errors.Join(r.Additions(p.source, emit), r.Removals(emit)); err != nil && !errors.Is(err, ErrCopyAhead) {
			t.Fatal(err)
		}
	})
}
