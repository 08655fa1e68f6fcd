package queue

import (
	"bytes"
	"maps"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/internal/testtier"
)

// flowGroup applies each command to two replicas. The second replica also exercises command decoding and restoring from a snapshot.
type flowGroup struct {
	t        testing.TB
	one, two *State
	epoch    uint64
}

func newFlowGroup(t testing.TB) *flowGroup { return &flowGroup{t: t, one: NewState(), two: NewState()} }

func (g *flowGroup) apply(c Command) Result {
	g.t.Helper()
	decoded, err := Decode(EncodeCommands(c))
	if err != nil {
		g.t.Fatal(err)
	}
	a, _ := g.one.Apply(Entry{Commands: []Command{c}})
	b, _ := g.two.Apply(Entry{Commands: decoded})
	g.two, err = RestoreState(g.two.AppendSnapshot(nil))
	if err != nil || !reflect.DeepEqual(a, b) || !bytes.Equal(g.one.AppendSnapshot(nil), g.two.AppendSnapshot(nil)) {
		g.t.Fatalf("the replicas differ after %+v: %+v, %+v, %v", c, a, b, err)
	}
	if g.one.FlowBytes() != g.two.FlowBytes() {
		g.t.Fatalf("the records take %d bytes, but %d after a restart", g.one.FlowBytes(), g.two.FlowBytes())
	}
	return a[0]
}

func (g *flowGroup) change(c FlowChange) FlowResult {
	g.t.Helper()
	return g.apply(ChangeFlows{Epoch: g.epoch, Changes: FlowChanges{c}}).Flows[0]
}

// Each record must hold exactly the flows written by its owner, even if earlier changes are replayed.
func TestQoS2StateIgnoresDuplicateAndStaleUpdates(t *testing.T) {
	type owner struct {
		session        FlowSession
		epoch, updates uint64
		flows          map[FlowKey]uint64
	}
	flow := func(k FlowKey, value uint64) Flow {
		if k.Kind == FlowReplay {
			return Flow{FlowKey: k, Value: value, Data: "some data"[value%9:]}
		}
		return Flow{FlowKey: k, Value: value, Data: ""}
	}
	for seed := range testtier.Size[uint64](5, 20) {
		rng, g := rand.New(rand.NewPCG(seed, 0)), newFlowGroup(t)
		key := func() FlowKey {
			return FlowKey{Kind: FlowKind(1 + rng.IntN(4)), Queue: ID(1 + rng.IntN(2)), ID: rng.Uint64N(4)}
		}
		var owners [3]owner
		var sent []FlowChange
		for step := range uint64(300) {
			i := rng.IntN(len(owners))
			o, want := &owners[i], FlowApplied
			c := FlowChange{Action: FlowUpdate, Session: o.session, Number: o.updates + 1, Remove: []FlowKey{key()}, Add: []Flow{flow(key(), step)}}
			switch choice := rng.IntN(12); {
			case choice < 2 || o.flows == nil: // a new connection
				o.session = FlowSession{Producer: ProducerID{byte(i + 1)}, Generation: step + 2, VHost: "/", ClientID: "c"}
				o.epoch, o.updates = g.epoch, 0
				c.Action, c.Session = FlowResume, o.session
				if choice == 0 || o.flows == nil {
					c.Action, o.flows = FlowCreate, map[FlowKey]uint64{c.Add[0].FlowKey: step}
				}
			case choice == 2: // an earlier connection
				c.Session.Generation--
				c.Action, want = FlowAction(1+rng.IntN(int(FlowDelete))), FlowFenced
			case choice == 3: // the previous update never arrived
				c.Number, want = c.Number+1, FlowLost
			case choice == 4 && step%8 == 0: // a forced recovery
				g.epoch, sent, want = g.epoch+1, nil, FlowLost
			case o.epoch != g.epoch:
				want = FlowLost
			default:
				o.updates++
				delete(o.flows, c.Remove[0])
				if choice == 5 {
					c.Queue, c.Seq = 1, 2
					maps.DeleteFunc(o.flows, func(k FlowKey, _ uint64) bool {
						return k.Kind > FlowInbound && k.Kind < FlowReplay && (k.Queue == 2 || k.ID < 2)
					})
				}
				o.flows[c.Add[0].FlowKey] = step
			}
			if got := g.change(c).Status; got != want {
				t.Fatalf("seed %d: %+v has the status %d, want %d", seed, c, got, want)
			}
			if want == FlowApplied {
				sent = append(sent, c)
				g.change(sent[max(0, len(sent)-1-rng.IntN(12))])
			}
			got := make(map[FlowKey]uint64)
			for _, f := range g.two.UnfinishedFlows(o.session.Producer, 1).Records[0].Flows {
				got[f.FlowKey] = f.Value
				if f != flow(f.FlowKey, f.Value) {
					t.Fatalf("seed %d, step %d: %+v has the wrong data", seed, step, f)
				}
			}
			if !maps.Equal(got, o.flows) {
				t.Fatalf("seed %d, step %d: the record has %v, want %v", seed, step, got, o.flows)
			}
		}
		first, next := g.one.FlowSessions(ProducerID{}, 2)
		rest, end := g.one.FlowSessions(next, 2)
		for _, session := range append(first, rest...) {
			g.change(FlowChange{Action: FlowDelete, Session: session})
		}
		if n := g.one.FlowRecordCount(); n != 0 || end != (ProducerID{}) {
			t.Fatalf("seed %d: %d records are left", seed, n)
		}
	}
}

// The first claim on a message must win. A queue must accept each claim's stamp exactly once, regardless of the arrival order.
func TestRepeatedClaimsOnAMessageGetTheSameProducerSequenceNumber(t *testing.T) {
	for seed := range uint64(20) {
		rng, g := rand.New(rand.NewPCG(seed, 0)), newFlowGroup(t)
		g.apply(Configure{Queue: 1})
		open, copied, receiver := make(map[uint64]Claim), make(map[uint64]bool), newProducers()
		for step := range uint64(300) {
			g.epoch = step / 100
			seq := 1 + rng.Uint64N(8)
			claim := *g.change(FlowChange{Action: FlowClaim, Session: FlowSession{Producer: ProducerID{byte(step % 3)}}, Queue: 1, Seq: seq}).Claim
			if first, ok := open[seq]; ok && first != claim {
				t.Fatalf("seed %d: the claim %+v has replaced %+v", seed, claim, first)
			}
			open[seq] = claim
			switch unclaim := (FlowChange{Action: FlowUnclaim, Queue: 1, Seq: seq, Number: claim.Stamp.Number}); rng.IntN(3) {
			case 0:
				if duplicate := receiver.observe(&claim.Stamp, 0); duplicate != copied[seq] {
					t.Fatalf("seed %d: %+v is a duplicate: %v", seed, claim, duplicate)
				}
				receiver.record(&claim.Stamp)
				copied[seq] = true
			case 1:
				g.change(unclaim)
				delete(open, seq)
				delete(copied, seq)
			default: // a delayed FlowUnclaim for an earlier claim
				unclaim.Number--
				g.change(unclaim)
			}
		}
		g.apply(Forget{Queue: 1})
		if r := g.change(FlowChange{Action: FlowClaim, Queue: 1, Seq: 1}); r.Status != FlowLost || len(g.one.claims) != 0 {
			t.Fatalf("seed %d: a deleted queue has claims: %+v", seed, r)
		}
	}
}

// The session's queue is in another group, and remembers the stamps of the abandoned history.
func TestAClaimRepeatsNoStampAfterItsGroupGoesBack(t *testing.T) {
	claim := func(s *State, term, seq uint64) *Stamp {
		results, _ := s.Apply(Entry{Term: term, Commands: []Command{ChangeFlows{Changes: FlowChanges{{Action: FlowClaim, Queue: 1, Seq: seq}}}}})
		return &results[0].Flows[0].Claim.Stamp
	}
	s := NewState()
	s.Apply(Entry{Term: 1, Commands: []Command{Level{Level: level.Seventh}, Configure{Queue: 1}}})
	open := *claim(s, 1, 1)
	restored, err := RestoreState(s.AppendSnapshot(nil))
	if err != nil {
		t.Fatal(err)
	}
	receiver, abandoned := newProducers(), claim(s, 1, 2)
	receiver.observe(abandoned, 0)
	receiver.record(abandoned)
	if stamp := claim(restored, 9, 2); receiver.observe(stamp, 0) {
		t.Errorf("a new message has the stamp %+v, which counts as a duplicate", stamp)
	}
	if stamp := *claim(restored, 9, 1); stamp != open {
		t.Errorf("the stamp of an open claim has changed from %+v to %+v", open, stamp)
	}
}

func TestOnlyAMessageThatHasLeftItsQueueIsRefusedAClaim(t *testing.T) {
	s := NewState()
	s.queues[1] = s.newQueue(1)
	s.queues[1].next = 2 // message 1 has left the queue, and message 2 has not arrived
	for seq, want := range map[uint64]bool{1: false, 2: true} {
		if r := s.claim(&FlowChange{Queue: 1, Seq: seq}, 0); r.Status != FlowApplied || (r.Claim != nil) != want {
			t.Errorf("message %d: got the status %v and the claim %+v", seq, r.Status, r.Claim)
		}
	}
}

func FuzzFlowDecoders(f *testing.F) {
	g, session := newFlowGroup(f), FlowSession{Producer: ProducerID{1}, Generation: 2, VHost: "/", ClientID: "c"}
	key, inbound := FlowKey{Kind: FlowReleased, Queue: 1, ID: 7}, FlowKey{Kind: FlowInbound, ID: 5}
	changes := FlowChanges{
		{Action: FlowCreate, Session: session, Add: []Flow{{FlowKey: key}, {FlowKey: FlowKey{Kind: FlowReplay, ID: 1}, Data: "note"}}},
		{Action: FlowUpdate, Session: session, Number: 1, Remove: []FlowKey{key}, Add: []Flow{{FlowKey: inbound, Value: 9}}},
		{Action: FlowClaim, Session: session, Queue: 1, Seq: 3},
	}
	g.apply(Configure{Queue: 1})
	f.Add(changes.Encode())
	f.Add(EncodeFlowResults(g.apply(ChangeFlows{Changes: changes}).Flows))
	f.Add(g.one.UnfinishedFlows(ProducerID{}, 9).Encode())
	f.Add(g.one.appendFlows(nil))
	f.Fuzz(func(t *testing.T, in []byte) {
		check := func(what string, encoded []byte) {
			if !bytes.HasPrefix(in, encoded) {
				t.Fatalf("%s: % x came back as % x", what, in, encoded)
			}
		}
		if decoded, err := DecodeFlowChanges(in); err == nil {
			check("changes", decoded.Encode())
			g := newFlowGroup(t)
			g.apply(Configure{Queue: 1})
			g.apply(ChangeFlows{Changes: decoded})
		}
		if results, err := DecodeFlowResults(in, len(changes)); err == nil {
			check("results", EncodeFlowResults(results))
		}
		if page, err := DecodeFlowPage(in); err == nil {
			check("page", page.Encode())
		}
		s, r := NewState(), newReader(in)
		s.restoreFlows(&r)
		if !r.Failed() {
			check("snapshot", s.appendFlows(nil))
		}
	})
}
