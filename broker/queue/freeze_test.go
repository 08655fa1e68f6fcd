package queue

import (
	"bytes"
	"reflect"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/warrenmq/warren/broker/level"
)

// freezer applies encoded entries to one group with the queue 1.
type freezer struct {
	t     *testing.T
	state *State
	index uint64
	seq   uint64
}

func newFreezer(t *testing.T, messages int) *freezer {
	f := &freezer{t: t, state: NewState()}
	f.do(Level{Level: level.Fifth}, Configure{Queue: 1, Settings: Settings{VHost: "/", Name: "q"}})
	for range messages {
		f.publish()
	}
	return f
}

// apply also replaces the state with a copy from its snapshot.
func (f *freezer) apply(batch []byte) []Result {
	f.t.Helper()
	commands, err := Decode(batch)
	if err != nil {
		f.t.Fatal(err)
	}
	f.index++
	results, _ := f.state.Apply(Entry{Index: f.index, Term: 1, AppendedAt: time.Unix(1, 0), Commands: commands})
	snapshot := f.state.AppendSnapshot(nil)
	if f.state, err = RestoreState(snapshot); err != nil || !bytes.Equal(snapshot, f.state.AppendSnapshot(nil)) {
		f.t.Fatalf("the snapshot does not restore the state: %v", err)
	}
	return results
}

func (f *freezer) do(cs ...Command) []Result { f.t.Helper(); return f.apply(EncodeCommands(cs...)) }

func (f *freezer) publish() Result {
	var b Builder
	b.Add([]ID{1}, &Message{Body: []byte("m"), TTL: NoTTL})
	f.seq++
	return f.apply(b.Seal(Session{Incarnation: 1, Epoch: 1}, f.seq))[0]
}

func (f *freezer) want(state FreezeState, messages uint64) {
	f.t.Helper()
	if got, n := f.state.FreezeState(), f.state.Queue(1).Messages(); got != state || n != messages {
		f.t.Fatalf("the group is %+v with %d messages, want %+v with %d", got, n, state, messages)
	}
}

func settleOne(kind SettleKind, seq uint64) Settle {
	return Settle{Queue: 1, Kind: kind, Ranges: []Range{{First: seq, Last: seq}}, Bytes: UnknownBytes}
}

func TestOnlyMirroringOfTheCurrentEpochChangesAFrozenGroup(t *testing.T) {
	f := newFreezer(t, 3)
	if r := f.do(Mirroring{Epoch: 1}, settleOne(Ack, 1)); r[0].Status != Stale || r[1].Status != Stale {
		t.Errorf("mirroring a group that is not frozen returned %+v", r)
	}
	f.do(Seal{Queue: 1}, Freeze{Epoch: 2, Frozen: true})
	if f.state.Queue(1).Sealed() {
		t.Error("the queue is still sealed")
	}
	f.do(Freeze{Epoch: 1}, Freeze{Epoch: 2})
	if r := f.do(Mirroring{Epoch: 1}, settleOne(Ack, 1)); r[1].Status != Stale {
		t.Errorf("mirroring in an old epoch returned %+v", r)
	}
	if r := f.do(settleOne(Ack, 1), Mirroring{Epoch: 2}, settleOne(Ack, 1)); r[0].Status != ReadOnly || r[2].Status != ReadOnly {
		t.Errorf("an entry that does not begin with Mirroring returned %+v", r)
	}
	f.seq--
	if resent, fresh := f.publish(), f.publish(); resent.Status != Repeated || len(resent.Refused) > 0 || len(fresh.Refused) != 1 {
		t.Errorf("a resent batch returned %+v, and a new one %+v", resent, fresh)
	}
	f.want(FreezeState{Epoch: 2, Frozen: true}, 3)
	f.do(Mirroring{Epoch: 2}, settleOne(Ack, 1))
	f.do(Freeze{Epoch: 3})
	f.publish()
	f.want(FreezeState{Epoch: 3}, 3)
	if q := f.state.Queue(1); q.NextSeq() != 5 || q.Mark() != 0 {
		t.Errorf("after an ordinary thaw, the next number is %d and the mark is %d", q.NextSeq(), q.Mark())
	}
}

func TestFrozenGroupFinishesPreparedTransactionsAndRefusesNewOnes(t *testing.T) {
	f := newFreezer(t, 2)
	tx := func(step TxStep, number uint64) TxStatus {
		c := Tx{Step: step, ID: TxID{Session{1, 1}, number}}
		if step != TxFinish {
			c.Peers = []TxTarget{{Group: 2}}
			c.Settlements = []TxSettlement{{Queue: 1, Outcome: TxAck, Bytes: 1, Ranges: []Range{{First: number, Last: number}}}}
		}
		return f.do(c)[0].Tx.Status
	}
	tx(TxPrepare, 1)
	f.do(Freeze{Epoch: 1, Frozen: true})
	got := []TxStatus{tx(TxPrepare, 1), tx(TxPrepare, 2), tx(TxFinish, 1)}
	if want := []TxStatus{TxPrepared, TxAborted, TxCommitted}; !slices.Equal(got, want) {
		t.Errorf("the steps returned %v, want %v", got, want)
	}
	f.want(FreezeState{Epoch: 1, Frozen: true}, 1)
}

func TestLossDamagesAFrozenGroupUntilANewCopyBegins(t *testing.T) {
	f := newFreezer(t, 2)
	f.do(Freeze{Epoch: 1, Frozen: true, CopyEpoch: 1}, settleOne(Corrupt, 9))
	f.want(FreezeState{Epoch: 1, Frozen: true}, 2)
	f.do(settleOne(Corrupt, 1), Freeze{Epoch: 2, Frozen: true, CopyEpoch: 1})
	f.want(FreezeState{Epoch: 2, Frozen: true, Damaged: true}, 1)
	f.do(Freeze{Epoch: 4, Frozen: true, CopyEpoch: 3})
	f.want(FreezeState{Epoch: 4, Frozen: true}, 1)
	f.do(Renew{Queue: 1, Life: 1})
	f.want(FreezeState{Epoch: 4, Frozen: true, Damaged: true}, 1)
}

func TestForcedThawRenumbersOnceAndRemembersThePosition(t *testing.T) {
	f := newFreezer(t, 2)
	f.do(Freeze{Epoch: 1, Frozen: true})
	f.do(Freeze{Epoch: 2, ForcedEpoch: 2})
	f.do(Freeze{Epoch: 3, ForcedEpoch: 2})
	q := f.state.Queue(1)
	if p, ok := q.PromotedPosition(); !ok || p.Next != 3 || q.Mark() != 2 || q.NextSeq() != 1<<epochShift|3 {
		t.Errorf("position %+v, %v, mark %d, next number %#x", p, ok, q.Mark(), q.NextSeq())
	}
	f.do(Renew{Queue: 1, Life: 1})
	if next := f.state.Queue(1).NextSeq(); next != 2<<epochShift|3 {
		t.Errorf("the next number after a forced recovery is %#x", next)
	}
	f.do(Freeze{Epoch: 4, Frozen: true, ForcedEpoch: 2})
	f.do(Mirroring{Epoch: 4})
	if _, ok := f.state.Queue(1).PromotedPosition(); ok {
		t.Error("a mirrored queue still has a promoted position")
	}
}

func TestAQueueThatHasLostCopiedMessagesClaimsNone(t *testing.T) {
	promotion := Freeze{Epoch: 2, ForcedEpoch: 2}
	corrupt := Settle{Queue: 1, Kind: Corrupt, Ranges: []Range{{First: 1, Last: 1}}, Bytes: UnknownBytes}
	for name, commands := range map[string][]Command{
		"a forced recovery":        {Renew{Queue: 1, Life: 1}, promotion},
		"corruption":               {corrupt, promotion},
		"corruption after opening": {promotion, corrupt},
	} {
		for _, l := range []uint64{level.Sixth, level.Seventh} {
			f := newFreezer(t, 2)
			f.do(Level{Level: l}, Freeze{Epoch: 1, Frozen: true})
			for _, c := range commands {
				f.do(c)
			}
			if p, ok := f.state.Queue(1).PromotedPosition(); !ok || (p.Next == 0) != (l == level.Seventh) {
				t.Errorf("%s at level %d: position %+v, %v", name, l, p, ok)
			}
			if HasLost(f.state, 1) != (name != "a forced recovery") {
				t.Errorf("%s at level %d: HasLost is %t", name, l, HasLost(f.state, 1))
			}
		}
	}
}

// A group that has lost all its replicas starts empty, and is renumbered before it learns that it is frozen.
func TestAQueueThatRestartedEmptyClaimsNoCopiedMessages(t *testing.T) {
	for l, want := range map[uint64]uint64{level.Sixth: 1<<epochShift | 1, level.Seventh: 1} {
		f := newFreezer(t, 0)
		f.do(Level{Level: l}, Renew{Queue: 1, Life: 1}, Freeze{Epoch: 1, Frozen: true, CopyEpoch: 1})
		f.do(Freeze{Epoch: 2, ForcedEpoch: 2, CopyEpoch: 1})
		if p, ok := f.state.Queue(1).PromotedPosition(); !ok || p.Next != want {
			t.Errorf("at level %d: position %+v, %v; want %#x", l, p, ok, want)
		}
	}
}

func TestQueuesCreatedAfterAPromotionClaimNoCopiedMessages(t *testing.T) {
	f := newFreezer(t, 2) // a new group, which gets messages before its first Freeze
	f.do(Freeze{Epoch: 2, ForcedEpoch: 2})
	if p, ok := f.state.Queue(1).PromotedPosition(); ok || f.state.Queue(1).Mark() != 0 {
		t.Errorf("in a group that was never frozen, the position is %+v and the mark is %d", p, f.state.Queue(1).Mark())
	}
	f = newFreezer(t, 0) // a group that thaws late
	f.do(Freeze{Epoch: 1, Frozen: true})
	f.publish()
	f.do(Freeze{Epoch: 2, ForcedEpoch: 2})
	if p, _ := f.state.Queue(1).PromotedPosition(); p.Next > 1 || p.Scheduled+p.DeadLetter > 0 {
		t.Errorf("after a late thaw, the position is %+v", p)
	}
}

// contentsOf encodes everything about a queue's messages.
func contentsOf(q *Queue) any {
	lists := q.schedule.append(q.modified.append(q.dead.append(q.list.append(nil, false), true)))
	return []any{lists, q.next, q.mark, q.died, q.bytes, q.sealed}
}

func TestUnguardedCommandsNeverChangeAFrozenGroupsMessages(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		s, state := &script{t: rt, model: newModel(), now: time.Unix(1_700_000_000, 0)}, NewState()
		apply := func(batch []byte) {
			s.index++
			s.now = s.now.Add(time.Second)
			state.Apply(decoded(rt, s.index, s.now, batch))
		}
		step := func() {
			switch rapid.IntRange(0, 3).Draw(rt, "step") {
			case 0:
				batch, session, seq, sent, ordinals := s.publish()
				s.model.publish(s.index+1, s.now, session, seq, sent, ordinals) // the script draws its numbers from the model
				apply(batch)
			case 1:
				batch, _ := s.scheduleEntry(s.now)
				apply(batch)
			default:
				c := s.command()
				if _, recovers := c.(Renew); !recovers {
					apply(EncodeCommands(c))
				}
			}
		}
		apply(EncodeCommands(Level{Level: level.Fifth}))
		for id := range ID(4) {
			apply(EncodeCommands(Configure{Queue: id + 1, Settings: s.settings(id + 1)}))
		}
		for range 10 {
			step()
		}
		apply(EncodeCommands(Freeze{Epoch: 1, Frozen: true}))
		before := make(map[*Queue]any)
		state.Each(func(q *Queue) { before[q] = contentsOf(q) })
		for range 20 {
			step()
			state.Each(func(q *Queue) {
				want, existed := before[q]
				if !existed {
					want = contentsOf(NewState().newQueue(q.id))
				}
				if !reflect.DeepEqual(contentsOf(q), want) {
					rt.Fatalf("entry %d changed queue %d", s.index, q.id)
				}
			})
		}
		checkLedgers(rt, restored(rt, state))
	})
}

func TestAGroupKeepsThePrimarysHistoryAsLongAsItsCopy(t *testing.T) {
	for _, end := range []Freeze{{Epoch: 3}, {Epoch: 3, Frozen: true, CopyEpoch: 3}} {
		f := newFreezer(t, 1)
		f.do(Freeze{Epoch: 1, Frozen: true})
		f.do(Mirroring{Epoch: 1, History: "copied"})
		f.do(Mirroring{Epoch: 1})
		f.do(Freeze{Epoch: 2, Frozen: true})
		f.do(Mirroring{Epoch: 1, History: "stale"})
		f.want(FreezeState{Epoch: 2, Frozen: true, History: "copied"}, 1)
		f.do(end)
		f.want(FreezeState{Epoch: 3, Frozen: end.Frozen}, 1)
	}
}
