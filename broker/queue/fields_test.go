package queue

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/internal/statefields"
)

// The seeds are fixed, so that the states always have every field.

// eachTestState visits states that together set every stored field.
func eachTestState(t *testing.T, visit func(*siteGroup)) {
	useSmallChunks(t, 3, 1)
	now := time.Unix(1_800_000_000, 0)
	random := traffic{Rand: rand.New(rand.NewPCG(1, 1)), site: newSite(t, &now, 1, 0, mirroredQueues)}
	g, topics := random.site.groups[0], &retainedLog{State: NewState(), t: t}
	for step := range 600 {
		random.step()
		topics.changeRandomly(random.Rand)
		if step%40 == 0 {
			visit(g)
			visit(siteGroupOf(t, topics.State, nil))
		}
	}
	g.do(Freeze{Epoch: 1, Frozen: true})
	g.do(Renew{Queue: 1, Life: 9})
	visit(g)
	g.do(Freeze{Epoch: 2, ForcedEpoch: 2})
	visit(g)
	for _, g := range []*group{seedGroup(t), ledgerGroup(t), offloadedStream(t)} {
		visit(siteGroupOf(t, g.state, g.log))
	}
	for _, g := range []*siteGroup{siteGroupOf(t, presettledState(t), nil), siteGroupOf(t, preparedState(t), nil), promotedWithLosses(t),
		heldGroup(t), uniqueJobsGroup(t), newTestPair(t, waitingJobs).source} {
		visit(g)
	}
	for _, build := range []func(*siteGroup){rareQueueState, rareMovableState, rareStreamState, rareMQTTState, recoveredFlows, copiedStream} {
		g := newTestPair(t, Settings{Stream: true}, Settings{}, Settings{}).source
		build(g)
		visit(g)
	}
	g.do(LimitWindows{IDs: 1000})
	visit(g)
	g.do(Freeze{Epoch: 3, Frozen: true})
	g.do(Mirroring{Epoch: 3, History: "h"})
	visit(g)
}

func TestSnapshotCarriesEveryField(t *testing.T) {
	w := statefields.NewWalker(t, statefields.Snapshot)
	eachTestState(t, func(g *siteGroup) { w.RequireEqual(restored(t, g.state), g.state) })
	w.RequireCoverage()
}

// Each queue moves to a new group and back. The two levels encode the last step of the copy differently.
func TestMoveCarriesEveryField(t *testing.T) {
	w := statefields.NewWalker(t, statefields.Move)
	for _, at := range []uint64{level.Sixth, level.Seventh} {
		eachTestState(t, func(home *siteGroup) {
			for _, id := range slices.Sorted(home.state.Queues()) {
				if !home.state.Queue(id).inTransit {
					home.do(Level{Level: at})
					moveAwayAndBack(w, home, id)
				}
			}
		})
	}
	w.RequireCoverage()
}

func moveAwayAndBack(w *statefields.Walker, home *siteGroup, id ID) {
	t, s, q := home.t, home.state, home.state.Queue(id)
	other := newSite(t, home.now, 1, 0, nil).groups[0]
	m := &testMove{from: home, to: other, id: id, number: s.relocations[id].Number + 1}
	// The declarations exempt these fields from a move, because a queue that has them cannot be held.
	if _, reserved := s.Presettled(id); reserved || s.InTransaction(id) || q.unfinished() || q.settings.Stream || s.freeze.Frozen {
		if status := m.step(home, Hold).Status; status == Applied {
			t.Fatalf("queue %d was held, but has state that a move does not carry", id)
		}
		return
	}
	if s.freeze.Epoch > 0 { // every group of a cluster learns of a promotion
		other.do(Freeze{Epoch: s.freeze.Epoch})
	}
	for range 2 {
		check := m.expect(w)
		m.open()
		m.must(m.from, Hold)
		holds := m.from.state.relocations[id].holds
		m.finish()
		if got := m.to.state.relocations[id].holds; got != holds {
			t.Fatalf("queue %d arrived with the holds %x, want %x", id, got, holds)
		}
		check(m.to)
		m.to.reload()
		check(m.to)
		m.from, m.to, m.number = m.to, m.from, m.number+1
	}
}

func TestMirrorCarriesEveryField(t *testing.T) {
	m := newPairModel(t, rand.New(rand.NewPCG(1, 1)))
	for range 40 {
		for range 8 {
			m.step()
		}
		m.round(false)
		m.checkEqual()
	}
	p := newTestPair(t, Settings{Stream: true}, Settings{MaxPriority: 2, DefaultPriority: 1, Deduplication: Deduplication{TTL: 9000, Size: 9, Header: "id"}},
		uniqueJobs)
	p.round()
	copiedStream(p.source)
	p.source.publish(2, withID("a", header("id", text("b"))))
	p.source.publish(3, withID("a"), scheduledJob("b", *p.source.now))
	p.round()
	for _, id := range []ID{1, 2, 3} {
		m.fields.Compare(p.copy.describe(m.fields, id, 0), p.source.describe(m.fields, id, 0))
	}
	m.fields.RequireCoverage()
}

// The sizes of runs and messages reach Queue.bytes only when a part of the queue is removed.
func TestCopiesCarryEveryFieldOfMessageSizes(t *testing.T) {
	for _, limited := range []bool{false, true} {
		p := newTestPair(t, Settings{MaxLengthBytes: map[bool]Limit{true: {Set: true, N: 999}}[limited]})
		p.source.publish(1, Message{Body: make([]byte, 10), TTL: NoTTL}, Message{Body: make([]byte, 90), TTL: NoTTL})
		p.round()
		p.standby.freeze(false)
		want := map[bool]uint64{false: 50, true: 90}[limited] // without a limit, the messages share their run's size
		for name, s := range map[string]*State{"source": p.source.state, "snapshot": restored(t, p.source.state), "standby": p.copy.state} {
			s.Apply(Entry{Index: 99, Commands: []Command{ackOf(1, 1, 1)}})
			if got := s.Queue(1).Bytes(); got != want {
				t.Errorf("limited %t: the %s has %d bytes left, want %d", limited, name, got, want)
			}
		}
	}
}

// The functions below set the fields that random traffic does not. Queue 1 is a stream.

func copiedStream(g *siteGroup) {
	var tooMany StreamCopy
	for n := range MaxStoredOffsets + 1 {
		tooMany.Offsets = append(tooMany.Offsets, NamedValue{Name: fmt.Sprint(n)})
	}
	g.do(MarkCopy{Queue: 1, Copy: 7})
	g.commit(copyStep(g.t, 0, 3, tooMany, 0))
}

func filledSettings() Settings {
	settings := statefields.Filled[Settings]()
	settings.Counting, settings.Overflow, settings.Retry, settings.unknown = 1, RejectPublish, 1, everySetting().unknown
	settings.GroupKey, settings.Controls.RetryJitter = "routing-key", 0.5
	return settings
}

func rareQueueState(g *siteGroup) {
	g.do(Configure{4, filledSettings()}, Seal{Queue: 3}, Held{Queue: 2, Messages: 1, Bytes: 2})
	m, first := Message{Body: []byte("m"), TTL: NoTTL, Extensions: Extensions(nil).AppendOwner(1)}, []Range{{First: 1, Last: 1}}
	g.publish(3, m)
	g.publish(2, m)
	g.do(Requeue{Queue: 2, Ranges: first})
	g.do(Configure{5, withDead})
	g.publish(5, m)
	g.do(Modify{Queue: 5, Seq: 1, Annotations: annotations("k", "v"), NotBefore: 1, Uncounted: true}, Settle{Queue: 5, Kind: Reject, Ranges: first})
	var b Builder
	b.Add([]ID{1}, &m)
	b.Add([]ID{2}, &m)
	g.commit(EncodeMixed(b.SealCarried(), Tx{Step: TxPrepare, ID: txFirst, Peers: []TxTarget{{Home: "n", Epoch: 1}},
		Settlements: []TxSettlement{{Queue: 2, Outcome: TxAck, Returned: 1, Bytes: 1, Ranges: first}}}))
	g.do(Tx{Step: TxAbort, ID: TxID{Session{8, 1}, 1}, Refusal: TxRefusal{Reason: 1, Queue: 2}})
}

// rareMovableState has no transaction or deletion that would keep its queues from moving.
func rareMovableState(g *siteGroup) {
	settings := filledSettings()
	settings.Stream = false
	g.do(Level{Level: level.Sixth}, Revise{4, 7, settings})
	g.do(Configure{5, Settings{Name: "ids", MaxPriority: 2, DefaultPriority: 1, Deduplication: Deduplication{TTL: 9000, Size: 9, Header: "id"}}})
	g.publish(5, withID("a", header("id", text("b"))))

	b, err := NewRestoreBuilder(Restore{Queue: 3, Backup: 1, Next: 9})
	if err != nil {
		g.t.Fatal(err)
	}
	g.commit(b.Seal(false))

	g.fill(2, 3, 10)
	g.do(Configure{2, Settings{Name: "q2", MaxLength: Limit{Set: true, N: 1}}}, Held{Queue: 2, Messages: 1, Bytes: 2})
	g.do(Freeze{Epoch: 1, Frozen: true})
	g.do(Freeze{Epoch: 2, ForcedEpoch: 2})
	g.do(corrupt(2, 1, 1), ChangeFlows{Epoch: 1, Changes: FlowChanges{{Action: FlowClaim, Session: statefields.Filled[FlowSession](), Queue: 2, Seq: 2}}})
}

func rareStreamState(g *siteGroup) {
	g.do(Configure{4, Settings{Name: "deleted", Stream: true}}, Configure{5, Settings{Name: "trimmed", Stream: true}})
	for _, id := range []ID{1, 4, 5} {
		for range 5 {
			g.publish(id, Message{Body: []byte("m"), TTL: NoTTL})
		}
		g.archive(id, 1)
	}
	g.do(GiveUpSegment{Queue: 1, Number: 1}, ackOf(1, 3, 3), CloseSegment{Queue: 1, Last: 5}, Forget{4})
	g.do(CloseSegment{Queue: 5, Last: 5}, Purge{Queue: 5, Through: 3})
	g.do(DeclarePublisher{Queue: 1, Reference: "p", Node: "n", Epoch: 1})
}

func rareMQTTState(g *siteGroup) {
	g.publish(2, Message{TTL: NoTTL})
	session := statefields.Filled[FlowSession]()
	g.do(ChangeFlows{Epoch: 1, Changes: FlowChanges{
		{Action: FlowCreate, Session: session},
		{Action: FlowUpdate, Session: session, Number: 1, Add: []Flow{
			{FlowKey: FlowKey{Kind: FlowInbound, ID: 1}, Value: 2},
			{FlowKey: FlowKey{Kind: FlowReleased, Queue: 2, ID: 1}},
			{FlowKey: FlowKey{Kind: FlowReplay, ID: 1}, Data: "note"},
		}},
		{Action: FlowClaim, Session: session, Queue: 2, Seq: 1},
	}})
	put := ChangeRetained{Serial: 1, Sender: statefields.Filled[RetainedSender](), MaxMessages: 9, MaxBytes: 9,
		Changes: []RetainedChange{{Action: RetainedPut, VHost: "/", Topic: "t", Size: 1}}}
	g.commit(put.Encode([]Message{{TTL: NoTTL}}))
	g.do(LoseRetained{Refs: []Ref{{Index: g.index()}}})
}

func recoveredFlows(g *siteGroup) {
	g.do(Level{Level: level.Seventh}, ChangeFlows{Epoch: 1, Changes: FlowChanges{{Action: FlowResume, Session: statefields.Filled[FlowSession]()}}})
}
