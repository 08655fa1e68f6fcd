package group

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/log"
)

// frequentSnapshots lowers the limits, so that snapshots are taken and sent after a few entries.
func frequentSnapshots(w *world) *world {
	w.limits = SnapshotLimits{Bytes: 8 << 10, Entries: 40, Trailing: 2 << 10, TrailingHeld: 1 << 20}
	return w
}

// paced proposes a batch and waits until all nodes are idle. Otherwise a node that gets less CPU time would lag and be
// sent a snapshot. That can still happen if one batch exceeds SnapshotLimits.Trailing, because a lag of one entry is then enough.
func paced(t testing.TB, p *process, batch []byte) {
	t.Helper()
	mustPropose(t, p, batch)
	time.Sleep(10 * time.Millisecond)
}

// pacedRange calls paced with batch(n) for each n in [first, last].
func pacedRange(t testing.TB, p *process, batch func(n uint64) []byte, first, last uint64) {
	t.Helper()
	for n := first; n <= last; n++ {
		paced(t, p, batch(n))
	}
}

// padded returns a publish batch with one message, whose body is n plus 200 bytes of padding.
func padded(n uint64) []byte {
	var b queue.Builder
	body := append(binary.BigEndian.AppendUint64(nil, n), make([]byte, 200)...)
	b.Add([]queue.ID{theQueue}, &queue.Message{Exchange: "e", RoutingKey: "k", Body: body, TTL: queue.NoTTL})
	return b.Seal(queue.Session{Incarnation: 1, Epoch: 1}, n)
}

// large returns a publish batch with one 64 KiB message.
func large(n uint64) []byte {
	var b queue.Builder
	body := make([]byte, 64<<10)
	for i := range 8 {
		body[7-i] = byte(n >> (8 * i))
	}
	b.Add([]queue.ID{theQueue}, &queue.Message{RoutingKey: "k", Body: body, TTL: queue.NoTTL})
	return b.Seal(queue.Session{Incarnation: 1, Epoch: 1}, n)
}

func settle(first, last uint64) []byte {
	return queue.EncodeCommands(queue.Settle{Queue: theQueue, Kind: queue.Ack, Ranges: []queue.Range{{First: first, Last: last}}, Bytes: queue.UnknownBytes})
}

func logOf(p *process) *compactingLog { return p.group.entries.(*compactingLog) }

func firstIndex(t testing.TB, p *process) uint64 {
	t.Helper()
	first, err := logOf(p).FirstIndex()
	if err != nil {
		t.Fatal(err)
	}
	return first
}

// Raft truncates the entries before a snapshot, except for SnapshotLimits.Trailing bytes. Unsettled messages stay readable.
func TestSnapshotsAllowLogCompaction(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := frequentSnapshots(newWorld(t))
		ps, l := w.startWithQueue()
		for i := uint64(1); i <= 400; i++ {
			paced(t, l, padded(i))
			if i > 1 {
				paced(t, l, settle(i, i))
			}
		}
		awaitEqual(t, ps)
		time.Sleep(time.Second) // in virtual time, this waits until all goroutines are idle
		for _, p := range ps {
			first, last := firstIndex(t, p), p.group.raft.LastIndex()
			if kept := last - first; kept > 100 || kept < 5 {
				t.Errorf("%s keeps %d entries of %d", p.id, kept, last)
			}
			if n := logOf(p).compact(); n < 600 {
				t.Errorf("%s reclaims %d entries", p.id, n)
			}
			if got := bodies(t, p); !slices.Equal(got, []uint64{1}) {
				t.Errorf("%s has %v", p.id, got)
			}
		}
	})
}

// A follower returns after the leader has truncated the missed entries. The follower receives a snapshot and all message bodies, including
// the bodies of dead letters.
func TestFollowerThatLagsGetsSnapshotAndBodies(t *testing.T) {
	for _, wiped := range []bool{false, true} {
		t.Run(fmt.Sprintf("wiped %v", wiped), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				w := frequentSnapshots(newWorld(t))
				ps := w.startThree()
				l := awaitLeading(t, ps)
				mustPropose(t, l, queue.EncodeCommands(queue.Configure{Queue: theQueue, Settings: queue.Settings{VHost: "/", Name: "q", DeadLetters: true}}))
				next := uint64(1)
				publish := func(n int) {
					for range n {
						paced(t, l, padded(next))
						next++
					}
				}
				publish(60)
				away := without(ps, l)[0]
				awaitEqual(t, ps)
				away.kill()
				publish(100)
				mustPropose(t, l, settle(10, 20)) // the absent follower has these messages
				mustPropose(t, l, settle(90, 140))
				mustPropose(t, l, queue.EncodeCommands(queue.Settle{Queue: theQueue, Kind: queue.Reject, Ranges: []queue.Range{{First: 30, Last: 31}, {First: 80, Last: 80}}, Bytes: queue.UnknownBytes}))
				publish(100)
				mustPropose(t, l, settle(200, 210))
				awaitEqual(t, without(ps, away))
				time.Sleep(time.Second)
				logOf(l).compact()
				if wiped {
					delete(w.disks, away.id)
				}
				before := logOf(l).first()
				initial := three
				if wiped {
					initial = nil
				}
				back := w.start(away.id, initial...)
				ps = append(without(ps, away), back)
				awaitEqual(t, ps)
				if before < 65 {
					t.Fatalf("the leader's log begins with %d: no snapshot was needed", before)
				}
				want, got := bodies(t, l), bodies(t, back)
				if !slices.Equal(got, want) || len(want) != 260-11-51-3-11 {
					t.Errorf("%d messages, want %d", len(got), len(want))
				}
				back.group.Locked(func(s *queue.State) {
					for _, d := range s.Queue(theQueue).DeadLetters(0, 9) {
						if !logOf(back).Has(d.Ref.Index) {
							t.Errorf("dead letter %d has no body", d.Number)
						}
					}
				})
				if n, have := logOf(back).count, len(want); !wiped && n > have-40 {
					t.Errorf("%d bodies of %d were sent, though most were there", n, have)
				}
				// The follower can serve as leader with the data that it received.
				w.prefer(back.id)
				await(t, "leading", time.Minute, func() bool { return back.leads.Load() == 1 })
				mustPropose(t, back, settle(1, 5))
				awaitEqual(t, ps)
				back.stop()
				back = w.start(back.id, three...)
				ps = append(without(ps, ps[2]), back)
				awaitEqual(t, ps)
				if got := bodies(t, back); !slices.Equal(got, want[5:]) {
					t.Errorf("after a restart %d messages, want %d", len(got), len(want)-5)
				}
			})
		})
	}
}

func (r *compactingLog) first() uint64 {
	first, _ := r.FirstIndex()
	return first
}

// A message in a snapshot may be settled and compacted before the leader sends the body. The leader then omits the body. The receiver
// serves no clients until it has applied the settlement.
func TestSnapshotTransferSkipsMessageBodiesThatWereAlreadyCompacted(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := frequentSnapshots(newWorld(t))
		ps, l := w.startWithQueue()
		away := without(ps, l)[0]
		away.kill()
		pacedRange(t, l, padded, 1, 100)
		time.Sleep(time.Second)
		taken, _ := w.disks[l.id].snapshots.List()
		snapshotted := taken[0].Index
		if first := firstIndex(t, l); first < 10 {
			t.Fatalf("the log still begins with %d", first)
		}
		var from, through queue.Item
		l.group.Locked(func(s *queue.State) {
			from, _ = s.Queue(theQueue).Lookup(1)
			through, _ = s.Queue(theQueue).Lookup(40)
		})
		mustPropose(t, l, settle(1, 40)) // after the snapshot
		if logOf(l).compact() < 5 {
			t.Fatal("nothing was compacted")
		}
		if again, _ := w.disks[l.id].snapshots.List(); again[0].Index != snapshotted {
			t.Fatalf("a newer snapshot than up to %d", snapshotted)
		}
		w.network.Partition([]string{away.id[:1]}, []string{without(ps, l)[1].id[:1]})
		back := w.start(away.id, three...)
		await(t, "the state of the leader", time.Minute, func() bool { return hash(back) == hash(l) })
		for i := from.Ref.Index; i <= through.Ref.Index; i++ {
			if logOf(back).Has(i) {
				t.Errorf("entry %d was sent", i)
			}
		}
		back.group.fsm.mu.Lock()
		if a := back.group.fsm.awaited; a.settledBy != 0 || a.entries != nil {
			t.Errorf("still awaited: %+v", a)
		}
		back.group.fsm.mu.Unlock()
		if got := bodies(t, back); len(got) != 60 || got[0] != 41 {
			t.Errorf("%d messages from %d on", len(got), got[0])
		}
		w.network.HealAll()
		awaitEqual(t, append(without(ps, away), back))
	})
}

// Messages in the last snapshot may be settled and compacted before a crash. At restart, replaying the log settles them again.
func TestRestartSucceedsEvenIfTheSnapshotRefersToCompactedMessages(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := frequentSnapshots(newWorld(t))
		ps, l := w.startWithQueue()
		pacedRange(t, l, padded, 1, 100)
		time.Sleep(time.Second)
		paced(t, l, settle(1, 40))
		awaitEqual(t, ps)
		for _, p := range ps {
			if logOf(p).compact() < 5 {
				t.Fatal("nothing was compacted")
			}
			p.kill()
		}
		ps = w.startThree()
		l = awaitLeading(t, ps)
		mustPropose(t, l, padded(101))
		awaitEqual(t, ps)
		for _, p := range ps {
			if got := bodies(t, p); len(got) != 61 {
				t.Errorf("%s has %d messages of 61", p.id, len(got))
			}
			if n := len(p.host.CorruptReplicas()); n > 0 {
				t.Errorf("%s calls %d replicas corrupt", p.id, n)
			}
		}
	})
}

// If a leader lacks the body of an unsettled message, it serves no clients, and its replica is rebuilt.
func TestLeaderMissingAMessageBodyIsRebuilt(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := frequentSnapshots(newWorld(t))
		ps, l := w.startWithQueue()
		pacedRange(t, l, padded, 1, 100)
		awaitEqual(t, ps)
		w.disks[l.id].ingested.gone[20] = true
		w.prefer(l.id)
		l.kill()
		broken := w.start(l.id, three...)
		ps = append(without(ps, l), broken)
		first := broken.group
		await(t, "another replica", time.Minute, func() bool { return broken.reopened() != nil && broken.reopened() != first })
		if broken.led.Load() > 0 {
			t.Error("it has led")
		}
		reconcile(t, ps, three...)
		awaitEqual(t, ps)
		if got := bodies(t, broken); len(got) != 100 {
			t.Errorf("%d messages of 100", len(got))
		}
	})
}

// A restored state is rejected if bodies of unsettled messages are missing.
func TestSnapshotWithoutMessageBodiesIsRefused(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := frequentSnapshots(newWorld(t))
		p := w.start("a@1", "a@1")
		awaitLeading(t, []*process{p})
		mustPropose(t, p, configure)
		for i := uint64(1); i <= 100; i++ {
			mustPropose(t, p, padded(i))
		}
		f, entries := p.group.fsm, logOf(p)
		snap, err := f.Snapshot()
		if err != nil {
			t.Fatal(err)
		}
		var state bytes.Buffer
		taken := snap.(*snapshot)
		for taken.frozen.Encode(1) {
		}
		must(t, taken.write(&state, taken.frozen.Size()))
		taken.Release()
		restore := func(settledBy uint64) (*fsm, error) {
			broken := make(chan error, 1)
			other := newFSM(theGroup, entries, newGrowth(SnapshotLimits{}.withDefaults(), func(uint64, uint64) {}), new(log.Times), func(uint64, []queue.ID) {}, func(err error) { broken <- err }, nil)
			other.awaitSettlement(settledBy)
			return other, other.Restore(reader(state.Bytes()))
		}
		if _, err := restore(0); err != nil {
			t.Errorf("complete: %v", err)
		}
		entries.mu.Lock()
		entries.gone[50] = true
		entries.mu.Unlock()
		if _, err := restore(0); err == nil || !strings.Contains(err.Error(), "entry 50") {
			t.Errorf("without a body: %v", err)
		}
		settledLater, err := restore(f.position() + 2)
		if err != nil {
			t.Errorf("settled by later entries: %v", err)
		}
		if by := settledLater.settledBy(); by != f.position()+2 || settledLater.needs(50) || !settledLater.needs(51) {
			t.Errorf("it would tell a follower that all it lacks is settled by entry %d", by)
		}
	})
}

// An I/O error in a snapshot write stops the node, like an I/O error in a log write. If the disk is merely full, the write is retried.
func TestAFailingDiskStopsTheHost(t *testing.T) {
	for _, broken := range []error{syscall.EIO, syscall.ENOSPC} {
		bubble(t, func(t *testing.T) {
			w := frequentSnapshots(newWorld(t))
			ps, l := w.startWithQueue()
			other := without(ps, l)[0]
			snapshotStore := w.disks[other.id].snapshots
			snapshotStore.mu.Lock()
			snapshotStore.broken = &fs.PathError{Op: "write", Path: "state.bin", Err: broken}
			snapshotStore.mu.Unlock()
			pacedRange(t, l, padded, 1, 100)
			time.Sleep(time.Minute)
			switch end := other.ended.Load(); {
			case broken == syscall.ENOSPC && end != nil:
				t.Errorf("full: it ended with %v", *end)
			case broken == syscall.EIO && (end == nil || !errors.Is(*end, syscall.EIO)):
				t.Errorf("after an I/O error the host still runs, or returned another error: %v", end)
			}
			mustPropose(t, l, padded(101))
		})
	}
}
