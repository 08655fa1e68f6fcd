package removal

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/transient"
	"github.com/warrenmq/warren/broker/wire"
)

const orders queue.ID = 1

// recordedLog is a transient log with the queue "orders". Its messages have the IDs 1, 2, 3 and so on.
type recordedLog struct {
	*transient.Log
	t                  testing.TB
	batches, published uint64
}

func newRecordedLog(t testing.TB) *recordedLog {
	l := &recordedLog{Log: transient.NewLog(1<<30, func([]queue.ID) {}), t: t}
	l.apply(queue.Level{Level: level.Fourth}, queue.Configure{Queue: orders, Settings: queue.Settings{VHost: "/", Name: "orders"}})
	return l
}

func (l *recordedLog) observe(o queue.RemovalObserver) {
	l.Locked(func(s *queue.State) { s.ObserveRemovals(0, o) })
}

func (l *recordedLog) propose(batch []byte) {
	l.Propose(batch, func(_ []queue.Result, err error) {
		if err != nil {
			l.t.Fatal(err)
		}
	})
}

func (l *recordedLog) apply(commands ...queue.Command) { l.propose(queue.EncodeCommands(commands...)) }

func (l *recordedLog) publish(count, bodyBytes int, extensions queue.Extensions) {
	var b queue.Builder
	body := make([]byte, bodyBytes)
	for range count {
		l.published++
		m := message091(l.t, wire.Properties{MessageID: strconv.FormatUint(l.published, 10)})
		m.Body, m.TTL, m.Extensions = body, queue.NoTTL, extensions
		b.Add([]queue.ID{orders}, m)
	}
	l.batches++
	l.propose(b.Seal(queue.Session{Incarnation: 1, Epoch: 1}, l.batches))
}

func (l *recordedLog) settle(kind queue.SettleKind, first, last uint64) {
	l.apply(queue.Settle{Queue: orders, Kind: kind, Ranges: []queue.Range{{First: first, Last: last}}, Bytes: queue.UnknownBytes})
}

func (l *recordedLog) purge() { l.apply(queue.Purge{Queue: orders, Through: l.published}) }

// recording runs a test in virtual time. The record identifies nothing until the test calls run.
func recording(t *testing.T, limit int64, test func(t *testing.T, r *Record, l *recordedLog, run func())) {
	synctest.Test(t, func(t *testing.T) {
		r, l := New(limit, time.Now), newRecordedLog(t)
		l.observe(r.Observer(l, l.Resident))
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		test(t, r, l, func() {
			go func() {
				if err := r.Run(ctx, func(vhost string) bool { return vhost == "/" }); err != nil {
					t.Error(err)
				}
			}()
			time.Sleep(5 * time.Second)
		})
	})
}

// tally returns the number of identified messages and the number in gaps.
func tally(t *testing.T, r *Record) (identified int, missed uint64) {
	t.Helper()
	result, err := r.Search(t.Context(), Query{VHost: "/"}, 100_000, nil)
	if err != nil || result.Pending > 0 {
		t.Fatalf("Search: %d pending, %v", result.Pending, err)
	}
	for _, g := range result.Gaps {
		missed += g.Count
	}
	return len(result.Entries), missed
}

func TestOnlyRemovedMessagesAreRecorded(t *testing.T) {
	recording(t, MaxBytes, func(t *testing.T, r *Record, l *recordedLog, run func()) {
		l.publish(4, 1, nil)
		l.publish(4, 1, nil)
		l.settle(queue.Ack, 2, 2)
		l.settle(queue.Skip, 6, 6)
		l.settle(queue.Corrupt, 7, 7)
		l.apply(queue.Purge{Queue: orders, Through: 7, Keep: []queue.Range{{First: 4, Last: 4}}})
		l.apply(queue.Seal{Queue: orders})
		l.publish(1, 1, nil)
		if got := search(t, r, Query{VHost: "/"}); got.Pending != 5 {
			t.Errorf("%d messages are pending before Run, want 5", got.Pending)
		}
		run()
		result := search(t, r, Query{VHost: "/"})
		var got []string
		for _, e := range result.Entries {
			got = append(got, e.MessageID+" "+e.Reason)
		}
		if want := "[6 skipped 1 purged 3 purged 5 purged 9 queue_deleted]"; fmt.Sprint(got) != want {
			t.Errorf("recorded %v, want %s", got, want)
		}
		if g := result.Gaps; len(g) != 1 || g[0].Reason != "corrupt" || g[0].Count != 1 {
			t.Errorf("the gaps are %+v, want one corrupt message", g)
		}
	})
}

func TestCopiesInATailQueueAreNotRecorded(t *testing.T) {
	recording(t, MaxBytes, func(t *testing.T, r *Record, l *recordedLog, run func()) {
		l.apply(queue.Configure{Queue: orders, Settings: queue.Settings{VHost: "/", Name: "amq.tail.ABC"}})
		l.publish(2, 1, nil)
		l.purge()
		run()
		if identified, missed := tally(t, r); identified != 0 || missed != 0 {
			t.Errorf("%d copies were recorded, and %d counted as a gap", identified, missed)
		}
	})
}

func TestScheduledMessagesAreRecorded(t *testing.T) {
	recording(t, MaxBytes, func(t *testing.T, r *Record, l *recordedLog, run func()) {
		l.publish(600, 1, queue.Extensions(nil).WithDue(time.Now().Add(time.Hour).UnixMilli(), ""))
		l.apply(queue.DropScheduled{Queue: orders, As: queue.DiscardedByOperator, Ranges: []queue.Range{{First: 250, Last: 260}}})
		l.apply(queue.Forget{Queue: orders})
		run()
		if identified, missed := tally(t, r); identified != 600 || missed != 0 {
			t.Errorf("identified %d and missed %d, want 600 and 0", identified, missed)
		}
		for id, want := range map[string]string{"249": "queue_deleted", "250": "operator", "260": "operator", "261": "queue_deleted"} {
			if got := search(t, r, Query{VHost: "/", MessageID: id}).Entries; len(got) != 1 || got[0].Reason != want {
				t.Errorf("message %s has the entries %+v, want %s", id, got, want)
			}
		}
	})
}

func TestMassRemovalBecomesAGap(t *testing.T) {
	recording(t, MaxBytes, func(t *testing.T, r *Record, l *recordedLog, run func()) {
		l.publish(burstMessages+500, 0, nil)
		l.purge()
		run()
		if identified, missed := tally(t, r); identified != burstMessages || missed != 500 {
			t.Errorf("identified %d and missed %d, want %d and 500", identified, missed, burstMessages)
		}
		l.publish(1, 0, nil)
		l.purge()
		if identified, _ := tally(t, r); identified != burstMessages+1 {
			t.Errorf("identified %d messages after a pause, want one more", identified)
		}
	})
}

func TestMessagesAreIdentifiedAlthoughTheLogFreesThem(t *testing.T) {
	const limit = 1 << 20
	recording(t, limit, func(t *testing.T, r *Record, l *recordedLog, run func()) {
		l.publish(10, 1000, nil) // the backlog keeps this batch
		l.publish(maxIdentifiedInApply+3, 100_000, nil)
		l.purge()
		if r.Bytes() > limit {
			t.Errorf("the record uses %d bytes, want at most %d", r.Bytes(), limit)
		}
		run()
		if identified, missed := tally(t, r); identified != 10+maxIdentifiedInApply || missed != 3 {
			t.Errorf("identified %d and missed %d, want %d and 3", identified, missed, 10+maxIdentifiedInApply)
		}
		if b := &r.backlog; b.bytes != 0 || b.batchBytes != 0 {
			t.Errorf("the empty backlog counts %d and %d bytes", b.bytes, b.batchBytes)
		}
	})
}

func TestFullBacklogBecomesAGap(t *testing.T) {
	const limit = 500_000
	recording(t, limit, func(t *testing.T, r *Record, l *recordedLog, run func()) {
		l.publish(1000, 0, nil)
		for seq := range uint64(1000) {
			l.settle(queue.Reject, seq+1, seq+1)
			time.Sleep(time.Millisecond)
		}
		if r.Bytes() > limit/backlogShare {
			t.Errorf("the record uses %d bytes, want at most %d", r.Bytes(), limit/backlogShare)
		}
		run()
		if identified, missed := tally(t, r); identified == 0 || missed == 0 || uint64(identified)+missed != 1000 {
			t.Errorf("identified %d and missed %d, want some of each and 1000 in all", identified, missed)
		}
	})
}

// largeLog has messages of 1 MiB on disk, except that the first was compacted away.
type largeLog struct{}

func (largeLog) Message(ref queue.Ref) (m queue.Message, fromDisk bool, err error) {
	if ref.Ordinal == 0 {
		return m, false, errors.New("compacted")
	}
	m.SetEntrySize(1 << 20)
	return m, true, nil
}

func TestRemovalReadsALimitedAmount(t *testing.T) {
	recording(t, MaxBytes, func(t *testing.T, r *Record, l *recordedLog, run func()) {
		l.observe(r.Observer(largeLog{}, nil))
		l.publish(1000, 0, nil)
		l.purge()
		run()
		if identified, missed := tally(t, r); identified != maxJobBytes>>20 || uint64(identified)+missed != 1000 {
			t.Errorf("identified %d and missed %d, want %d of 1000 identified", identified, missed, maxJobBytes>>20)
		}
	})
}

func TestUnroutableFloodIsOnlyCounted(t *testing.T) {
	r, m := New(MaxBytes, atStart), message091(t, wire.Properties{MessageID: "m"})
	for range burstMessages {
		r.Unroutable("/", m, false)
	}
	if n := testing.AllocsPerRun(99, func() { r.Unroutable("/", m, false) }); n > 0 {
		t.Errorf("%v allocations for each message, want none", n)
	}
	if identified, missed := tally(t, r); identified != burstMessages || missed != 100 {
		t.Errorf("identified %d and missed %d, want %d and 100", identified, missed, burstMessages)
	}
}

func TestRecordingDoesNotAllocateForEachMessage(t *testing.T) {
	r, m := New(MaxBytes, atStart), message091(t, wire.Properties{MessageID: "m", Headers: wire.Table{"h": int32(1)}})
	if n := testing.AllocsPerRun(1000, func() { r.Unroutable("/", m, false) }); n > 0 {
		t.Errorf("%v allocations for each message, want none", n)
	}
}

func TestDeletedVirtualHostIsForgotten(t *testing.T) {
	recording(t, MaxBytes, func(t *testing.T, r *Record, _ *recordedLog, run func()) {
		r.Unroutable("deleted", message091(t, wire.Properties{}), false)
		run()
		time.Sleep(forgetInterval)
		if r.Bytes() != 0 {
			t.Errorf("the record still uses %d bytes", r.Bytes())
		}
	})
}

// BenchmarkAcknowledged applies the publish and the acknowledgement of one message.
func BenchmarkAcknowledged(b *testing.B) {
	for _, recorded := range []bool{false, true} {
		b.Run(fmt.Sprint("record=", recorded), func(b *testing.B) {
			l := newRecordedLog(b)
			if recorded {
				l.observe(New(MaxBytes, time.Now).Observer(l, l.Resident))
			}
			b.ReportAllocs()
			for b.Loop() {
				l.publish(1, 100, nil)
				l.settle(queue.Ack, l.published, l.published)
			}
		})
	}
}
