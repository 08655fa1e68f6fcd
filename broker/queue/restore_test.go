package queue

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// restoreBatch builds a batch with one message per span. The bodies are consecutive numbers starting at c.From.
func restoreBatch(c Restore, histories ...RestoreSpan) []byte {
	b, err := NewRestoreBuilder(c)
	for i, h := range histories {
		err = errors.Join(err, b.Add(&Message{Body: fmt.Append(nil, c.From+uint64(i)), TTL: NoTTL}, h))
	}
	if err != nil {
		panic(err)
	}
	return b.Seal(c.Last)
}

func restoreSeed() []byte {
	return restoreBatch(Restore{Queue: 1, Backup: 7, Next: 20},
		RestoreSpan{Seq: 3, At: 5, Delivered: true}, RestoreSpan{Seq: 9, At: 5, Returned: 2}, RestoreSpan{Due: 99}, RestoreSpan{Reason: Expired, Died: 8})
}

func restoredState(t testing.TB) *State {
	g := newGroup(t)
	g.do(Configure{1, withDead})
	g.entry(restoreSeed())
	return g.state
}

func (g *group) restore(want Status, c Restore, histories ...RestoreSpan) {
	g.t.Helper()
	if a := g.entry(restoreBatch(c, histories...))[0]; a.Status != want {
		g.t.Fatalf("%+v with %d messages: %v, want %v", c, len(histories), a.Status, want)
	}
}

func TestRestoreLoadsEachMessageOnce(t *testing.T) {
	g, one := newGroup(t), RestoreSpan{At: 1}
	at := func(from uint64, last bool) Restore { return Restore{Queue: 1, Backup: 7, From: from, Last: last} }
	g.restore(NoQueue, at(0, false))
	g.do(Configure{1, Settings{Name: "q", MaxLength: Limit{Set: true, N: 3}, Overflow: RejectPublish}})
	g.restore(Gap, at(2, false), one)
	g.restore(Applied, at(0, false))
	g.restore(Applied, at(0, false), one, one)
	g.restore(Repeated, at(0, false), one, one)
	g.restore(Repeated, at(0, false))
	g.restore(Gap, at(1, false), one, one)
	g.restore(Gap, at(3, true), one)
	g.restore(Stale, Restore{Queue: 1, Backup: 8}, one)
	g.publish(q1, "live")
	g.restore(Applied, at(2, true), one, one)
	g.restore(Repeated, at(2, true), one, one)
	g.restore(Repeated, at(4, true))
	g.restore(Gap, at(4, true), one)
	g.expect("messages", g.live(1), "0", "1", "live", "2", "3")
	if p := restored(t, g.state).Queue(1).RestoreProgress(); p != (RestoreProgress{Backup: 7, Messages: 4, Complete: true}) {
		t.Errorf("progress after a restart: %+v", p)
	}
	g.restore(Applied, Restore{Queue: 1, Backup: 8, Last: true})
}

func TestStreamRestoreKeepsOffsetsAndRejectsConcurrentPublishes(t *testing.T) {
	g := newGroup(t)
	g.do(Configure{1, Settings{Name: "s", Stream: true}}, Configure{2, Settings{Name: "used", Stream: true}}, Configure{3, Settings{Name: "empty", Stream: true}})
	g.publish([]ID{2}, "live")
	g.restore(Stale, Restore{Queue: 2, Backup: 7, Next: 50})
	g.restore(Applied, Restore{Queue: 3, Backup: 7, Next: 50, Last: true})
	g.restore(Applied, Restore{Queue: 1, Backup: 7, Next: 50}, RestoreSpan{Seq: 10}, RestoreSpan{Seq: 11}, RestoreSpan{Seq: 40})
	if a := g.publish(q1, "early"); len(a.Refused) != 1 {
		t.Errorf("a publish during the restore: %+v, want it refused", a)
	}
	g.restore(Applied, Restore{Queue: 1, Backup: 7, Next: 50, From: 3, Last: true})
	g.publish([]ID{1, 3}, "late")
	for id, want := range map[ID][]string{1: {"10 0", "11 1", "40 2", "50 late"}, 3: {"50 late"}} {
		var got []string
		for _, it := range g.state.Queue(id).List(nil, 0, 9) {
			got = append(got, fmt.Sprint(it.Seq, " ", g.body(it.Ref)))
		}
		g.expect("stream", got, want...)
	}
}

func TestRestoreRejectsInvalidMessageMetadata(t *testing.T) {
	for _, h := range []RestoreSpan{{Due: -1}, {Due: MaxDue + 1}, {Reason: 9}, {Due: 1, Reason: Expired}, {Seq: 20}} {
		b, err := NewRestoreBuilder(Restore{Queue: 1, Backup: 7, Next: 20})
		if err != nil {
			t.Fatal(err)
		}
		if err := b.Add(&Message{}, h); !errors.Is(err, ErrMalformed) {
			t.Errorf("Add with %+v: %v", h, err)
		}
	}
	g := newGroup(t)
	g.do(Configure{1, withDead})
	if a := g.do(Restore{Queue: 1, Backup: 7, Spans: []RestoreSpan{{Count: 1}}})[0]; a.Status != Gap || g.state.Queue(1).Messages() != 0 {
		t.Errorf("spans without messages: %+v", a)
	}
}

func drawHistory(t *rapid.T, delivered bool) (h RestoreSpan) {
	small := func(name string) int64 { return rapid.Int64Range(0, 2).Draw(t, name) }
	h.At, h.Returned = 1+small("at"), uint32(small("returned"))
	h.Failed = min(h.Returned, uint32(small("failed")))
	switch rapid.IntRange(0, 5).Draw(t, "state") {
	case 4:
		return RestoreSpan{Due: 1 + small("due")}
	case 5:
		h.Reason, h.Died = Rejected+Reason(small("reason")), 5+small("died")
	default:
		h.Delivered = delivered
	}
	return h
}

// Batches are split at random points and resent, and one replica restarts from snapshots.
func TestRestoreKeepsTheHistoryOfEveryMessageOnAllReplicas(t *testing.T) {
	useSmallChunks(t, 3, 1)
	rapid.Check(t, func(rt *rapid.T) {
		a, b := newGroup(t), newGroup(t)
		settings := Settings{Name: "q", Quorum: true, DeadLetters: true, MaxLengthBytes: Limit{Set: rapid.Bool().Draw(rt, "sized")}}
		a.do(Configure{1, settings})
		b.do(Configure{1, settings})
		builder, _ := NewRestoreBuilder(Restore{Queue: 1, Backup: 7})
		apply := func(last bool) {
			batch := builder.Seal(last)
			if err := Verify(batch); err != nil {
				rt.Fatal(err)
			}
			for range rapid.IntRange(1, 2).Draw(rt, "times") {
				a.entry(batch)
				b.entry(batch)
			}
			if rapid.Bool().Draw(rt, "restart") {
				b.state = restored(rt, b.state)
			}
		}
		want := make(map[string]RestoreSpan)
		delivered, scheduled := rapid.IntRange(0, 5).Draw(rt, "delivered"), uint64(0)
		for i := range rapid.IntRange(0, 40).Draw(rt, "messages") {
			h, m := drawHistory(rt, i < delivered), Message{Body: fmt.Append(nil, i), TTL: time.Duration(i/4%3) - 1}
			if i/3%2 == 1 {
				m.Extensions = m.Extensions.AppendOwner(Owner(1 + i/5%2))
			}
			if err := builder.Add(&m, h); err != nil {
				rt.Fatal(err)
			}
			if h.Due != 0 {
				scheduled++
			}
			want[string(m.Body)] = h
			if rapid.IntRange(0, 7).Draw(rt, "seal") == 7 {
				apply(false)
			}
		}
		apply(true)
		for _, g := range []*group{a, b} {
			q, got := g.state.Queue(1), make(map[string]RestoreSpan)
			checkShape(rt, q)
			for _, it := range q.List(nil, 0, 99) {
				got[g.body(it.Ref)] = RestoreSpan{At: it.At.UnixNano(), Returned: it.Returned, Failed: it.Failed, Delivered: it.Delivered}
			}
			for _, d := range q.DeadLetters(0, 99) {
				got[g.body(d.Ref)] = RestoreSpan{At: d.At.UnixNano(), Returned: d.Returned, Failed: d.Failed, Reason: d.Reason, Died: d.Died.UnixNano()}
			}
			for n := range scheduled {
				r := q.schedule.find(n + 1)
				got[g.body(Ref{Index: r.index, Ordinal: r.ordinal})] = RestoreSpan{Due: r.tag.due()}
			}
			if fmt.Sprint(got) != fmt.Sprint(want) || g.state.Totals() != expectedTotals(g.state) || !q.RestoreProgress().Complete {
				rt.Fatalf("restored %v\nwant %v\ntotals %+v", got, want, g.state.Totals())
			}
		}
		if a.state.Hash() != b.state.Hash() {
			rt.Fatal("the replicas differ")
		}
	})
}

func TestRestoreIsRefusedWhileQueueDeletionIsPending(t *testing.T) {
	g, c := newGroup(t), Restore{Queue: 1, Backup: 7, Last: true}
	g.do(Configure{1, Settings{Name: "q"}}, Seal{Queue: 1, IfEmpty: true})
	g.restore(NoQueue, c, RestoreSpan{At: 1})
	g.do(Unseal{Queue: 1})
	g.restore(Applied, c, RestoreSpan{At: 1})
}

func TestForcedRecoveryAlwaysAdvancesTheNextOffsetOfARestoredStream(t *testing.T) {
	g := newGroup(t)
	g.do(Configure{1, Settings{Name: "s", Stream: true}})
	g.restore(Applied, Restore{Queue: 1, Backup: 7, Next: 2<<epochShift + 5, Last: true})
	for life := uint64(1); life <= 3; life++ {
		g.do(Renew{1, life})
		if got, want := g.state.Queue(1).NextSeq(), (2+life)<<epochShift+5; got != want {
			t.Errorf("after recovery %d, the next sequence number is %#x, want %#x", life, got, want)
		}
	}
}

func TestBackupKeepsTheDeliveredFlagOfRestoredMessages(t *testing.T) {
	q := restoredState(t).Queue(1)
	if got, want := slices.Collect(q.Capture(nil).Queued()), q.List(nil, 0, 9); !slices.Equal(got, want) || !want[0].Delivered {
		t.Errorf("captured %+v, want %+v", got, want)
	}
}
