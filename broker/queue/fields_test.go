package queue

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/internal/statefields"
)

// The seeds are fixed, so that the states always have every field.

func TestSnapshotCarriesEveryField(t *testing.T) {
	useSmallChunks(t, 3, 1)
	w, now := statefields.NewWalker(t, statefields.Snapshot), time.Unix(1_800_000_000, 0)
	check := func(s *State) { w.RequireEqual(restored(t, s), s) }
	random := traffic{Rand: rand.New(rand.NewPCG(1, 1)), site: newSite(t, &now, 1, 0, mirroredQueues)}
	g, topics := random.site.groups[0], &retainedLog{State: NewState(), t: t}
	for step := range 600 {
		random.step()
		topics.changeRandomly(random.Rand)
		if step%40 == 0 {
			check(g.state)
			check(topics.State)
		}
	}
	g.do(Freeze{Epoch: 1, Frozen: true})
	g.do(Renew{Queue: 1, Life: 9})
	check(g.state)
	g.do(Freeze{Epoch: 2, ForcedEpoch: 2})
	for _, s := range []*State{g.state, seedState(t), ledgerState(t), presettledState(t), promotedWithLosses(t), offloadedStream(t).state, preparedState(t),
		heldState(t), uniqueJobsState(t)} {
		check(s)
	}
	for _, build := range []func(*siteGroup){rareQueueState, rareStreamState, rareMQTTState, recoveredFlows, copiedStream} {
		g := newTestPair(t, Settings{Stream: true}, Settings{}, Settings{}).source
		build(g)
		check(g.state)
	}
	g.do(Freeze{Epoch: 3, Frozen: true})
	g.do(Mirroring{Epoch: 3, History: "h"})
	check(g.state)
	w.RequireCoverage()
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

func rareQueueState(g *siteGroup) {
	settings := statefields.Filled[Settings]()
	settings.Counting, settings.Overflow, settings.Retry, settings.unknown = 1, RejectPublish, 1, everySetting().unknown
	settings.GroupKey, settings.Controls.RetryJitter = "routing-key", 0.5
	g.do(Configure{4, settings}, Seal{Queue: 3}, Held{Queue: 2, Messages: 1, Bytes: 2})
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
