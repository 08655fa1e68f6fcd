package queue

import (
	"maps"
	"testing"

	"pgregory.net/rapid"

	"github.com/warrenmq/warren/broker/level"
)

func checkLedgers(t rapid.TB, s *State) {
	t.Helper()
	s.Each(func(q *Queue) {
		if l := q.Ledger(); s.KeepsLedgers() && !l.Balanced() {
			t.Fatalf("the ledger of queue %d does not balance: %+v", q.id, l)
		}
	})
}

type tally = map[Counter]uint64

func tallyOf(q *Queue) tally {
	got := tally{}
	for c, n := range q.Ledger().Counts {
		if n > 0 {
			got[Counter(c)] = n
		}
	}
	return got
}

func TestEachRemovalIsCountedOnceUnderItsReason(t *testing.T) {
	two := []Range{{First: 1, Last: 2}}
	settle := func(k SettleKind) Command { return Settle{Queue: 1, Kind: k, Ranges: two, Bytes: UnknownBytes} }
	dlx, limit := Settings{DeadLetters: true}, Limit{Set: true}
	for name, c := range map[string]struct {
		settings Settings
		commands []Command
		want     tally
	}{
		"acknowledged":   {dlx, []Command{settle(Ack)}, tally{CountAcknowledged: 2}},
		"skipped":        {dlx, []Command{settle(Skip)}, tally{DiscardedSkipped: 2}},
		"deleted":        {dlx, []Command{settle(Delete)}, tally{DiscardedByOperator: 2}},
		"moved":          {dlx, []Command{settle(Move)}, tally{CountMoved: 2}},
		"corrupt":        {dlx, []Command{settle(Corrupt)}, tally{DiscardedCorrupt: 2}},
		"purged":         {dlx, []Command{Purge{Queue: 1, Through: 2}}, tally{DiscardedPurged: 2}},
		"retention":      {Settings{Stream: true}, []Command{Purge{Queue: 1, Through: 2}}, tally{DiscardedRetention: 2}},
		"rejected":       {Settings{}, []Command{settle(Reject)}, tally{DiscardedRejected: 2}},
		"expired":        {Settings{}, []Command{settle(Expire)}, tally{DiscardedExpired: 2}},
		"length limit":   {Settings{}, []Command{settle(Drop)}, tally{DiscardedMaxLen: 2}},
		"delivery limit": {Settings{DeliveryLimit: limit}, []Command{Requeue{1, true, two}}, tally{DiscardedDeliveryLimit: 2}},
		"refused":        {Settings{DeadLetters: true, MaxLength: limit, Overflow: RejectPublishDLX}, nil, tally{DeadLetteredMaxLen: 3}},
		"dead-lettered": {
			dlx, []Command{settle(Expire), DropDeadLetters{1, DeadLetterNoTarget, []Range{{First: 1, Last: 1}}}, DeadLettered{1, two}},
			tally{DeadLetteredExpired: 2, DeadLetterNoTarget: 1, DeadLetterConfirmed: 1},
		},
	} {
		t.Run(name, func(t *testing.T) {
			g := newGroup(t)
			c.settings.Name = "q"
			g.do(Level{level.Fourth}, Configure{1, c.settings})
			g.publish([]ID{1}, "a", "b", "c")
			g.do(c.commands...)
			g.do(c.commands...) // a failover can repeat commands, which must not be counted twice
			c.want[CountStored] = 3
			if got := tallyOf(restored(t, g.state).Queue(1)); !maps.Equal(got, c.want) {
				t.Errorf("counts are %v, want %v", got, c.want)
			}
		})
	}
}

func TestNewLedgerCountsExistingMessages(t *testing.T) {
	g := newGroup(t)
	g.do(Level{level.Third}, Configure{1, Settings{Name: "q", DeadLetters: true}})
	g.publish([]ID{1}, "a", "b", "c", "d")
	g.do(Settle{Queue: 1, Kind: Ack, Ranges: []Range{{First: 1, Last: 1}}},
		Settle{Queue: 1, Kind: Reject, Ranges: []Range{{First: 2, Last: 2}}})
	if got := tallyOf(g.state.Queue(1)); len(got) > 0 {
		t.Fatalf("level 3 has the counts %v, which its release cannot read", got)
	}
	g.do(Level{level.Fourth})
	if got, want := tallyOf(restored(t, g.state).Queue(1)), (tally{CountStored: 3, DeadLetteredRejected: 1}); !maps.Equal(got, want) {
		t.Errorf("counts are %v, want %v", got, want)
	}
}

func TestRestoredMessagesAreCountedAsStored(t *testing.T) {
	g := newGroup(t)
	g.do(Level{level.Fourth}, Configure{1, Settings{Name: "q"}})
	g.restore(Applied, Restore{Queue: 1, Backup: 1, Last: true}, RestoreSpan{}, RestoreSpan{Due: MaxDue}, RestoreSpan{Reason: Expired})
	g.do(DropScheduled{1, DiscardedPurged, []Range{{First: 1, Last: 9}}})
	want := tally{CountStored: 3, DeadLetteredExpired: 1, DiscardedPurged: 1}
	if got := tallyOf(restored(t, g.state).Queue(1)); !maps.Equal(got, want) {
		t.Errorf("counts are %v, want %v", got, want)
	}
}

func TestMessageRemovalsAreReportedOnlyToTheObserverForTheSameRaftTerm(t *testing.T) {
	for term, want := range map[uint64]tally{
		scriptTerm:     {DeadLetteredRejected: 1, DiscardedWithQueue: 2, DeadLetterWithQueue: 1},
		scriptTerm - 1: {},
	} {
		g, got := newGroup(t), tally{}
		g.state.ObserveLedgers(term, func(_ *Settings, c Counter, n uint64) { got[c] += n })
		g.do(Configure{1, Settings{Name: "q", DeadLetters: true}})
		g.publish([]ID{1}, "a", "b", "c")
		g.do(Settle{Queue: 1, Kind: Reject, Ranges: []Range{{First: 1, Last: 1}}}, Forget{1})
		if !maps.Equal(got, want) {
			t.Errorf("the observer of term %d saw %v, want %v", term, got, want)
		}
	}
}

func TestOlderSettingsNeverOverwriteNewerOnes(t *testing.T) {
	g := newGroup(t)
	newer, older := Settings{Name: "q"}, Settings{Name: "q", MaxLength: Limit{true, 10}}
	g.do(Revise{1, 3, newer}, Revise{1, 7, newer})
	g.state = restored(t, g.state)
	for _, c := range []Command{Revise{1, 6, older}, Configure{1, older}} {
		if a := g.do(c)[0]; a.Status != Stale || g.state.Queue(1).Settings() != newer {
			t.Errorf("%T has the status %v, and left %+v", c, a.Status, g.state.Queue(1).Settings())
		}
	}
}

// ledgerSeed returns a fuzz seed batch that contains every ledger-related command.
func ledgerSeed() []byte {
	one := []Range{{First: 1, Last: 1}}
	return EncodeCommands(Revise{1, 7, Settings{Name: "q"}}, Settle{Queue: 1, Kind: Skip, Ranges: one},
		DropScheduled{1, DiscardedPurged, one}, DropDeadLetters{1, DeadLetterCycle, one})
}

func ledgerGroup(t testing.TB) *group {
	g := newGroup(t)
	g.publish([]ID{1}, "a", "b")
	g.entry(ledgerSeed())
	return g
}

// BenchmarkLedger uses one message per batch. That is the worst case, because the ledger is updated once per batch.
func BenchmarkLedger(b *testing.B) {
	for name, at := range map[string]uint64{"off": level.Third, "on": level.Fourth} {
		b.Run(name, func(b *testing.B) {
			s := NewState()
			s.Apply(Entry{Commands: []Command{Level{at}, Configure{1, Settings{Name: "q"}}}})
			p := Publish{Session: Session{1, 1}, Sections: []Section{{Queues: one, Count: 1, Bytes: 100}}}
			for b.Loop() {
				p.Seq++
				s.Apply(Entry{Index: p.Seq, Commands: []Command{p,
					Settle{Queue: 1, Kind: Ack, Ranges: []Range{{First: p.Seq, Last: p.Seq}}, Bytes: 100}}})
			}
		})
	}
}
