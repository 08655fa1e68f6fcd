package group

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/log"
)

func markedBody(n uint64) []byte {
	return fmt.Appendf(binary.BigEndian.AppendUint64(nil, n), "marked body %100d", n)
}

// repairWorld starts the replicas and publishes messages 1 to 10, two per log entry.
func repairWorld(t *testing.T, w *world, ids ...string) (ps []*process, l *process) {
	w.repairs, w.replicas = true, ids
	for _, id := range ids {
		ps = append(ps, w.start(id, ids...))
	}
	l = awaitLeading(t, ps)
	mustPropose(t, l, queue.EncodeCommands(queue.Level{Level: level.Fourth}))
	mustPropose(t, l, configure)
	for n := uint64(1); n <= 5; n++ {
		var b queue.Builder
		for _, m := range []uint64{2*n - 1, 2 * n} {
			b.Add([]queue.ID{theQueue}, &queue.Message{Body: markedBody(m), TTL: queue.NoTTL})
		}
		mustPropose(t, l, b.Seal(queue.Session{Incarnation: 1, Epoch: 1}, n))
		awaitEqual(t, ps) // write each entry separately; corruption of any entry in the last write would be mistaken for a torn write
	}
	awaitEqual(t, ps)
	time.Sleep(time.Second)
	return ps, l
}

// corruptMessage inverts bits in one byte of a stored message.
func corruptMessage(t *testing.T, p *process, n uint64, bits byte) {
	t.Helper()
	const name = "log/0000000000000001.seg"
	fs := p.w.disks[p.id].fs
	b, err := fs.Peek(name)
	at := bytes.Index(b, markedBody(n))
	if err != nil || at < 0 {
		t.Fatalf("message %d is not on %s: %v", n, p.id, err)
	}
	p.w.check(fs.Poke(name, []byte{b[at+7] ^ bits}, int64(at+7)))
	p.log.EmptyCaches()
}

func readSeq(p *process, seq uint64) error {
	var it queue.Item
	p.group.Locked(func(s *queue.State) { it, _ = s.Queue(theQueue).Lookup(seq) })
	_, _, err := p.group.Message(it.Ref)
	return err
}

// wantAllBut checks that every replica lacks only the given messages, and that no replica was discarded.
func wantAllBut(t *testing.T, ps []*process, gone ...uint64) {
	t.Helper()
	time.Sleep(20 * time.Second)
	want := slices.DeleteFunc([]uint64{1, 2, 3, 4, 5, 6, 7, 8, 9, 10}, func(n uint64) bool { return slices.Contains(gone, n) })
	for _, p := range ps {
		if p.group = p.reopened(); p.group == nil || p.host.rebuilt.Load() > 0 {
			t.Fatalf("%s was closed: %v", p.id, p.host.CorruptReplicas())
		}
		if got := bodies(t, p); !slices.Equal(got, want) {
			t.Fatalf("%s has %v, want %v", p.id, got, want)
		}
	}
	awaitEqual(t, ps)
	awaitLeading(t, ps)
}

// crash kills a process and leaves no snapshot, so that its next start replays the log.
func crash(p *process) {
	p.w.disks[p.id].snapshots.mu.Lock()
	p.w.disks[p.id].snapshots.broken = errors.New("power cut")
	p.w.disks[p.id].snapshots.mu.Unlock()
	p.kill()
	p.w.disks[p.id].snapshots = &snapshotStore{}
}

func restartAll(t *testing.T, w *world) (ps []*process) {
	for _, id := range w.replicas {
		ps = append(ps, w.start(id, w.replicas...))
	}
	for _, p := range ps {
		await(t, "an open replica", time.Minute, func() bool { return p.host.Ensure(theGroup, nil) == nil })
	}
	return ps
}

func TestReplicasWithDifferentCorruptRecordsRepairEachOther(t *testing.T) {
	for name, stop := range map[string]func(*process){"running": nil, "stopped": (*process).stop, "crashed": crash} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				w := newWorld(t)
				ps, _ := repairWorld(t, w, three...)
				for i, p := range ps {
					if stop != nil {
						stop(p)
					}
					corruptMessage(t, p, uint64(4*i+1), 0xff)
				}
				if stop != nil {
					ps = restartAll(t, w)
				}
				wantAllBut(t, ps)
			})
		})
	}
}

// compactedCopies serves entries as if compaction had kept only their second message.
type compactedCopies struct{ *compactingLog }

func (c compactedCopies) Body(index uint64) (uint64, []byte, error) {
	term, payload, err := c.compactingLog.Body(index)
	return term, queue.CompactBatch(payload, []uint32{1}), err
}

func TestCorruptRecordIsRepairedEvenIfPeersCompactedItDifferently(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		w.wrap = func(_ string, e Entries) Entries { return compactedCopies{e.(*compactingLog)} }
		ps, l := repairWorld(t, w, three...)
		mustPropose(t, l, settle(3, 3))
		awaitEqual(t, ps)
		for _, p := range without(ps, l) {
			w.check(p.group.repairer.release(p.group.fsm.position()))
		}
		corruptMessage(t, l, 4, 1)
		wantAllBut(t, ps, 3)
		l.kill()
		wantAllBut(t, append(without(ps, l), w.start(l.id, three...)), 3)
	})
}

func TestRepairWaitsForAnUnreachableReplica(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		ps, l := repairWorld(t, w, three...)
		away := without(ps, l)[0]
		away.stop()
		ps = without(ps, away)
		for _, p := range ps {
			corruptMessage(t, p, 3, 1)
		}
		if err := readSeq(l, 3); !errors.Is(err, log.ErrCorruptRecord) || !errors.Is(err, leader.ErrAwaitsRepair) {
			t.Fatalf("read: %v", err)
		}
		time.Sleep(time.Minute)
		wantAllBut(t, append(ps, w.start(away.id, three...)))
	})
}

func TestUnrepairableRecordLosesOnlyItsOwnMessages(t *testing.T) {
	for _, ids := range [][]string{three[:1], three} {
		for name, stop := range map[string]func(*process){"running": nil, "stopped": (*process).stop, "crashed": crash} {
			for _, n := range []uint64{3, 9} {
				if name == "crashed" && n == 9 {
					n = 7 // avoid the last entry: after a crash, corruption there is mistaken for a torn write
				}
				t.Run(fmt.Sprint(len(ids), name, n), func(t *testing.T) {
					bubble(t, func(t *testing.T) { loseOneRecord(t, ids, stop, n) })
				})
			}
		}
	}
}

func loseOneRecord(t *testing.T, ids []string, stop func(*process), n uint64) {
	var logged bytes.Buffer
	w := newWorld(t)
	w.logger = slog.New(slog.NewTextHandler(&logged, nil))
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(&logged)
		}
	})
	ps, l := repairWorld(t, w, ids...)
	for _, p := range ps {
		if stop != nil {
			stop(p)
		}
		corruptMessage(t, p, n, 4)
	}
	if stop != nil {
		ps = restartAll(t, w)
	} else if readSeq(l, n) == nil {
		t.Fatal("a corrupt message was read")
	}
	wantAllBut(t, ps, n, n+1)
	for _, p := range ps {
		p.kill()
	}
	ps = restartAll(t, w)
	wantAllBut(t, ps, n, n+1)
	for _, p := range ps {
		p.group.Locked(func(s *queue.State) {
			if ledger := s.Queue(theQueue).Ledger(); ledger.Count(queue.DiscardedCorrupt) != 2 || !ledger.Balanced() {
				t.Errorf("ledger of %s: %+v", p.id, ledger)
			}
		})
		p.stop()
	}
	if want := fmt.Sprintf("queue=q state=queued count=2 sequence_numbers=%d-%d", n, n+1); !strings.Contains(logged.String(), want) {
		t.Errorf("the log lacks %q", want)
	}
}

func TestReplicaWithAShorterLogIsNotAResyncSource(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		ps, l := repairWorld(t, w, three...)
		behind := without(ps, l)[0]
		crash(behind)
		for n := uint64(11); n <= 13; n++ {
			var b queue.Builder
			b.Add([]queue.ID{theQueue}, &queue.Message{Body: markedBody(n), TTL: queue.NoTTL})
			mustPropose(t, l, b.Seal(queue.Session{Incarnation: 1, Epoch: 1}, n-5))
			time.Sleep(time.Second)
		}
		for _, p := range without(ps, behind) {
			crash(p)
			corruptMessage(t, p, 11, 4)
		}
		ps = restartAll(t, w)
		time.Sleep(20 * time.Second)
		for _, p := range ps {
			if p.group = p.reopened(); p.group == nil || p.host.rebuilt.Load() > 0 {
				t.Fatalf("%s was closed: %v", p.id, p.host.CorruptReplicas())
			}
			others := slices.DeleteFunc(bodies(t, p), func(n uint64) bool { return n == 11 })
			if want := []uint64{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 12, 13}; !slices.Equal(others, want) {
				t.Fatalf("%s has %v, want %v", p.id, others, want)
			}
		}
		awaitEqual(t, ps)
	})
}

func TestCorruptReplicaIsResynchronizedIfPeersRunOlderVersion(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		w.older = three[1:]
		ps, _ := repairWorld(t, w, three...)
		corruptMessage(t, ps[0], 3, 1)
		if readSeq(ps[0], 3) == nil {
			t.Fatal("a corrupt message was read")
		}
		await(t, "an empty replica", time.Minute, func() bool { return ps[0].host.rebuilt.CompareAndSwap(1, 0) })
		reconcile(t, ps, three...)
		wantAllBut(t, ps)
	})
}

func TestForcedRecoveryKeepsReadableEntriesOfClosedReplica(t *testing.T) {
	for i, ids := range [][]string{three[:1], three, three} {
		bubble(t, func(t *testing.T) {
			w := newWorld(t)
			ps, _ := repairWorld(t, w, ids...)
			for _, p := range ps {
				crash(p)
			}
			corruptMessage(t, ps[0], 7, 0xff)
			p := w.start(ids[0], ids...)
			if i == 2 { // in this case, the replica is already marked to be discarded
				w.check(p.host.Rebuild(theGroup, errFlipped))
			}
			c, err := p.host.ClosedReplica(t.Context(), p.id, theGroup)
			if err != nil || c.ReadableIndex == 0 || c.LastIndex != c.ReadableIndex+2 || p.host.IsOpening(theGroup) {
				t.Fatalf("closed replica: %+v, %v", c, err)
			}
			w.live(RecoveryEpoch{Number: 1, Heir: p.id}, p)
			w.check(p.host.Ensure(theGroup, nil))
			awaitLeading(t, []*process{p})
			p.host.rebuilt.Store(0)
			wantAllBut(t, []*process{p}, 7, 8, 9, 10)
		})
	}
}

// A meta group that has gone back in time does not assign the only replica to its node.
func TestADiscardedReplicaThatNoLeaderHasRemovedCanBeTheRecoverySource(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		ps, _ := repairWorld(t, w, three[0])
		p := ps[0]
		must(t, p.host.Discard(theGroup))
		time.Sleep(time.Minute)
		c, err := p.host.ClosedReplica(t.Context(), p.id, theGroup)
		if err != nil || c.Corrupt || c.ReadableIndex == 0 || c.LastIndex != c.ReadableIndex {
			t.Fatalf("closed replica: %+v, %v", c, err)
		}
		w.live(RecoveryEpoch{Number: 1, Heir: p.id}, p)
		w.check(p.host.Ensure(theGroup, nil))
		awaitLeading(t, ps)
		p.host.rebuilt.Store(0)
		wantAllBut(t, ps)
	})
}
