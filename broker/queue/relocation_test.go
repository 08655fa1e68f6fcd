package queue

import (
	"errors"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/internal/statefields"
)

// testMove is one move of a queue between two groups.
type testMove struct {
	from, to      *siteGroup
	id            ID
	number, epoch uint64
	since         uint64
}

func twoGroups(t testing.TB, queues ...Settings) (source *site, target *siteGroup) {
	now := time.Unix(1_800_000_000, 0)
	source, target = newSite(t, &now, 1, 0, queues), newSite(t, &now, 1, 0, nil).groups[0]
	source.groups[0].do(Level{Level: level.Sixth})
	return source, target
}

func (m *testMove) step(g *siteGroup, step RelocationStep) Result {
	return g.do(Relocate{Queue: m.id, Number: m.number, Step: step})[0]
}

func (m *testMove) must(g *siteGroup, step RelocationStep) uint64 {
	g.t.Helper()
	r := m.step(g, step)
	if r.Status != Applied {
		g.t.Fatalf("step %d of move %d: %v", step, m.number, r.Status)
	}
	return r.Count
}

func (m *testMove) open() {
	m.epoch, m.since = m.must(m.to, OpenCopy), 0
	stored, _ := m.from.state.stored(m.id)
	q := m.from.state.Queue(stored)
	m.to.do(Revise{Queue: m.id, Revision: q.revision, Settings: q.Settings()}.Command())
}

// batches returns the entries of a round, and whether the round is complete.
func (m *testMove) batches(share uint64) (batches [][]byte, complete bool) {
	t := m.from.t
	if m.since < m.from.restoredAt {
		m.since = 0
	}
	r, _, err := m.from.state.RecordQueue(m.id, m.number, m.since)
	if err != nil {
		t.Fatal(err)
	}
	position, _ := m.to.state.CopyPosition(m.id)
	emit := func(_ ID, piece []byte) error {
		var b MirrorBuilder
		err := b.Add(CopyID(m.id), piece)
		batches = append(batches, b.Seal(m.epoch))
		return err
	}
	_, selectErr := r.Select(m.id, position)
	unfinished, addErr := r.AdditionsUpTo(share, m.from, emit)
	if unfinished > 0 {
		err = r.EarlyRemovals(false, emit)
	} else {
		m.since, err = m.from.index(), r.Removals(emit)
	}
	if err := errors.Join(selectErr, addErr, err); err != nil {
		t.Fatal(err)
	}
	return batches, unfinished == 0
}

func (m *testMove) round(share uint64) (complete bool) {
	batches, complete := m.batches(share)
	for _, batch := range batches {
		if r := m.to.commit(batch); r[1].Status != Applied {
			m.to.t.Fatalf("piece %x: %v", batch, r[1].Status)
		}
	}
	return complete
}

// finish holds the queue, and moves it.
func (m *testMove) finish() {
	m.must(m.from, Hold)
	m.round(math.MaxUint64)
	m.must(m.to, Arrive)
	m.must(m.to, Serve)
	m.must(m.from, Leave)
}

// expect returns a function that fails the test unless a group has everything that the source has of the queue now.
func (m *testMove) expect(w *statefields.Walker) (check func(*siteGroup)) {
	id, earlierHold := m.id, m.from.state.relocations[m.id].holds.Last()
	describe := func(g *siteGroup) statefields.Description {
		s, views := g.state, g.views(id, 0)
		// A field of the group that has no view here is compared as a whole, so a new one cannot be overlooked.
		views["queue.State.queues"] = func(any) any { return s.queues[id] }
		views["queue.State.claims"] = func(any) any { return s.claims[id] }
		views["queue.State.losses"] = func(any) any { return s.losses[id] }
		views["queue.State.excess"] = func(any) any { return s.excess[id] }
		views["queue.State.relocations"] = func(any) any { return s.relocations[id] }
		views["queue.Relocation.holds"] = func(any) any { return s.relocations[id].Passed(earlierHold) } // each move adds a hold
		return w.Describe(s, views)
	}
	want, ledger := describe(m.from), m.from.state.Queue(id).Ledger()
	return func(g *siteGroup) {
		g.t.Helper()
		w.Compare(describe(g), want)
		if got := g.state.Queue(id).Ledger(); !reflect.DeepEqual(got, ledger) { // it also has derived fields
			g.t.Fatalf("move %d changed the ledger from %+v to %+v", m.number, ledger, got)
		}
	}
}

func TestAMovedQueueKeepsAllItsState(t *testing.T) {
	useSmallChunks(t, 3, 1)
	rng, fields := newRand(t), statefields.NewWalker(t, statefields.Move)
	source, other := twoGroups(t, mirroredQueues...)
	home, w := source.groups[0], traffic{Rand: rng, site: source}
	for number := uint64(1); number < 80; number += 2 {
		if number > 40 { // the other group learns of the level from the copy
			home.do(Level{Level: level.Seventh})
		}
		m := &testMove{from: home, to: other, id: ID(1 + rng.IntN(mirroredStream-1)), number: number}
		m.open()
		for range rng.IntN(6) {
			for range rng.IntN(25) {
				w.step()
			}
			m.round([]uint64{1, 200, math.MaxUint64}[rng.IntN(3)])
			disturb(m, rng)
		}
		home.do(Held{Queue: m.id, Messages: rng.Uint64N(3), Bytes: rng.Uint64N(9)})
		checkFields := m.expect(fields)
		check := func(g *siteGroup) {
			checkFields(g)
			checkLive(t, g.state, 0, g.index())
			if got, want := g.state.Totals(), expectedTotals(g.state); got != want {
				t.Fatalf("totals %+v, want %+v", got, want)
			}
		}
		m.must(home, Hold)
		disturb(m, rng)
		if rng.IntN(4) == 0 { // canceled
			m.round(math.MaxUint64)
			m.must(other, Leave)
			m.must(home, Arrive)
			m.must(home, Serve)
		} else {
			m.finish()
			check(other)
			m.from, m.to, m.number = other, home, number+1
			m.open()
			m.finish()
		}
		check(home)
		if _, live := other.state.OldestLive(); live || other.state.QueueCount() != 0 {
			t.Fatal("the group that the queue has left still has messages")
		}
	}
}

// disturb restarts a replica, or lets a new leader take the move over.
func disturb(m *testMove, rng *rand.Rand) {
	switch rng.IntN(6) {
	case 0:
		m.from.reload()
	case 1:
		m.to.reload()
	case 2:
		m.open()
	}
}

func newTestMove(t testing.TB) *testMove { return newTestMoveAt(t, level.Sixth) }

func newTestMoveAt(t testing.TB, at uint64) *testMove {
	source, target := twoGroups(t, Settings{}, Settings{}, Settings{Stream: true})
	m := &testMove{from: source.groups[0], to: target, id: 2, number: 1}
	m.from.do(Level{Level: at})
	m.to.do(Level{Level: at})
	m.from.fill(2, 3, 10)
	m.open()
	return m
}

// heldGroup has a held queue, a partial copy and a session with voided batches.
func heldGroup(t testing.TB) *siteGroup {
	m := newTestMoveAt(t, level.Seventh)
	m.finish()
	m.from, m.to, m.number = m.to, m.from, 2
	m.from.do(Relocate{Queue: 1, Number: 1, Step: OpenCopy})
	m.from.do(Relocate{Queue: m.id, Number: m.number, Step: Hold, Notes: "notes"})
	m.must(m.from, Hold)
	m.from.publish(2, Message{TTL: NoTTL})
	return m.from
}

func TestTheNotesOfAHoldLastUntilTheQueueIsServedOrRenumbered(t *testing.T) {
	m := newTestMoveAt(t, level.Seventh)
	m.from.do(Relocate{Queue: m.id, Number: m.number, Step: Hold, Notes: "notes"})
	m.round(math.MaxUint64)
	for g, last := range map[*siteGroup]Command{m.to: Relocate{Queue: m.id, Number: m.number, Step: Serve}, m.from: Renew{Queue: m.id, Life: 9}} {
		m.must(g, Arrive)
		g.reload()
		if r, _ := g.state.Relocation(m.id); r.Notes != "notes" {
			t.Errorf("the queue has arrived with the notes %q", r.Notes)
		}
		g.do(last)
		if r, _ := g.state.Relocation(m.id); r.Notes != "" {
			t.Errorf("%T has left the notes", last)
		}
	}
}

// A group that has missed the freeze applies only the thaw.
func TestAFreezeOrAThawClearsTheNotesOfAHold(t *testing.T) {
	for _, frozen := range []bool{true, false} {
		m := newTestMoveAt(t, level.Seventh)
		m.from.do(Relocate{Queue: m.id, Number: m.number, Step: Hold, Notes: "notes"})
		m.round(math.MaxUint64)
		m.must(m.to, Arrive)
		for _, g := range []*siteGroup{m.from, m.to} {
			want, _ := g.state.Relocation(m.id)
			if want.Notes == "" {
				t.Fatalf("no notes in phase %v", want.Phase)
			}
			want.Notes = ""
			g.do(Freeze{Epoch: g.state.FreezeState().Epoch + 1, Frozen: frozen})
			if got, _ := g.state.Relocation(m.id); got != want {
				t.Errorf("frozen %v: the record is %+v, want %+v", frozen, got, want)
			}
		}
	}
}

func TestClaimsLossesAndExcessMoveWithTheQueue(t *testing.T) {
	m := newTestMove(t)
	m.round(math.MaxUint64)
	m.from.do(Configure{Queue: 2, Settings: Settings{VHost: "/", Name: "q2", MaxLength: Limit{Set: true, N: 1}}})
	m.from.do(Freeze{Epoch: 1, Frozen: true})
	m.from.do(Freeze{Epoch: 2, ForcedEpoch: 2})
	m.from.do(corrupt(2, 1, 1), ChangeFlows{Changes: FlowChanges{{Action: FlowClaim, Session: statefields.Filled[FlowSession](), Queue: 2, Seq: 2}}})
	if s := m.from.state; s.Queue(2).promoted == nil || s.excess[2] == (excess{}) || len(s.losses[2].ranges[queuedList]) == 0 || s.claims[2] == nil {
		t.Fatal("the test does not set the promoted position, the excess, the losses and the claims")
	}
	check := m.expect(statefields.NewWalker(t, statefields.Move))
	m.to.do(Freeze{Epoch: 2, ForcedEpoch: 2})
	m.open()
	m.finish()
	m.to.reload()
	check(m.to)
}

func TestBatchesInFlightStayVoidAfterTheQueueHasReturned(t *testing.T) {
	m := newTestMove(t)
	g, session := m.from, Session{Incarnation: 7, Epoch: 1}
	send := func(seq uint64, to ...ID) Result {
		var b Builder
		b.Add(to, &Message{TTL: NoTTL})
		return g.commit(b.Seal(session, seq))[0]
	}
	send(1, 1, 2)
	m.must(g, Hold)
	if r := send(2, 1, 2); r.Status != Relocated || !slices.Equal(r.Away, []ID{2}) {
		t.Fatalf("a batch for a held queue: %+v", r)
	}
	m.must(g, Arrive)
	g.reload()
	for seq, want := range map[uint64]Status{1: Repeated, 2: Relocated, 3: Relocated, 1 + VoidedBatches: Relocated, 3 + VoidedBatches: Gap} {
		if got := send(seq, 1, 2).Status; got != want {
			t.Errorf("batch %d is %v, want %v", seq, got, want)
		}
	}
	if r := send(2+VoidedBatches, 1, 2); r.Status != Applied || g.state.Queue(1).Messages() != 2 || g.state.Queue(2).Messages() != 5 {
		t.Errorf("after the voided batches: %v, with %d and %d messages", r.Status, g.state.Queue(1).Messages(), g.state.Queue(2).Messages())
	}
}

func TestLateStepsOfAMoveHaveNoEffect(t *testing.T) {
	m := newTestMove(t)
	earlier, _ := m.batches(math.MaxUint64)
	m.open()
	if r := m.to.commit(earlier[0]); r[1].Status != Stale {
		t.Errorf("a piece of the previous writer is %v", r[1].Status)
	}
	m.must(m.from, Arrive) // canceled
	m.must(m.to, Leave)
	if hold, open := m.step(m.from, Hold), m.step(m.to, OpenCopy); hold.Status != Stale || open.Status != Stale {
		t.Errorf("after the cancellation, Hold is %v and OpenCopy is %v", hold.Status, open.Status)
	}
	m.number++
	m.open()
	m.finish()
	for _, r := range []Result{m.step(m.to, Leave), m.step(m.to, OpenCopy), m.step(m.from, Arrive), m.step(m.from, Hold)} {
		if r.Status != Stale {
			t.Errorf("a step after the switch is %v", r.Status)
		}
	}
	if r := m.from.do(Configure{Queue: 2, Settings: Settings{Name: "q2"}})[0]; r.Status != NoQueue || m.from.state.Queue(2) != nil {
		t.Errorf("late settings are %v in the group that the queue has left", r.Status)
	}
	if m.from.do(Forget{Queue: 2}); len(m.from.state.Relocated()) != 0 || m.to.state.Queue(2).Messages() != 3 {
		t.Error("a deletion has left the record, or the moved queue has lost messages")
	}
}

func TestAHoldAndATransactionExcludeEachOther(t *testing.T) {
	m := newTestMove(t)
	tx := func(step TxStep, number uint64) TxResult {
		var b Builder
		b.Add([]ID{2}, &Message{TTL: NoTTL})
		c := Tx{Step: step, ID: TxID{Coordinator: Session{Incarnation: 2, Epoch: 1}, Number: number}}
		if step == TxPrepare {
			c.Peers = []TxTarget{{Group: 9}}
		}
		return m.from.commit(EncodeMixed(b.SealCarried(), c))[0].Tx
	}
	if tx(TxPrepare, 1); m.step(m.from, Hold).Status != Stale {
		t.Fatal("a queue with a prepared transaction was held")
	}
	tx(TxFinish, 1)
	m.must(m.from, Hold)
	if got := tx(TxCommit, 2); got.Status != TxAborted || got.Refusal != (TxRefusal{TxLocked, 2}) {
		t.Errorf("a transaction on a held queue: %+v", got)
	}
	if m.id = 3; m.step(m.from, Hold).Status != Stale {
		t.Error("a stream was held")
	}
}

func TestAStandbysRoundRefusesAQueueInTransitAndThenHasAllOfIt(t *testing.T) {
	m := newTestMove(t)
	m.from.do(Requeue{Queue: 2, Ranges: []Range{{First: 1, Last: 1}}})
	m.round(math.MaxUint64)
	since := m.to.index()
	recordings := []*Recording{m.from.state.Record(0), m.to.state.Record(since)}
	m.finish()
	for _, r := range recordings {
		if _, _, err := r.Cut(); err != nil {
			t.Fatal(err)
		}
		if _, err := r.Select(2, Position{}); !errors.Is(err, ErrInTransit) {
			t.Errorf("selecting a queue that has moved during the round: %v", err)
		}
	}
	r := m.to.state.Record(since)
	if changed, _, err := r.Cut(); err != nil || !slices.Equal(changed, []ID{2}) || !r.queues[2].start.countsChanged {
		t.Errorf("the next round has %v (%v), and must resend the counts", changed, err)
	}
}

func FuzzHandover(f *testing.F) {
	m := newTestMove(f)
	m.must(m.from, Hold)
	f.Add(m.from.state.handoverOf(2, m.from.state.Queue(CopyID(2))).append(nil))
	f.Fuzz(func(t *testing.T, step []byte) {
		m := newTestMove(t)
		m.round(math.MaxUint64)
		var b MirrorBuilder
		if b.Add(CopyID(2), append([]byte{level.Sixth}, step...)) == nil {
			m.to.commit(b.Seal(m.epoch))
			m.to.reload()
		}
	})
}

func TestAMoveDoesNotTakeAnEarlierHoldForItsOwn(t *testing.T) {
	source, target := twoGroups(t, Settings{})
	m := &testMove{from: source.groups[0], to: target, id: 1, number: 1}
	m.must(m.from, Hold)
	if _, held, err := m.from.state.RecordQueue(m.id, 2, 0); held || !errors.Is(err, ErrInTransit) {
		t.Errorf("move 2 of a queue that move 1 holds: held %v, error %v", held, err)
	}
}
