package group

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/internal/health"
)

const firstLogSegment = "log/0000000000000001.seg"

// lossWorld publishes messages 1 to 10 with one log entry each. Padding keeps the start of each message off the other entries' sectors.
func lossWorld(t *testing.T, wait time.Duration, settings queue.Settings, ids ...string) (ps []*process, l *process) {
	w := newWorld(t)
	w.repairs, w.replicas, w.logLossWait = true, ids, wait
	for _, id := range ids {
		ps = append(ps, w.start(id, ids...))
	}
	l = awaitLeading(t, ps)
	settings.Name = "q"
	mustPropose(t, l, queue.EncodeCommands(queue.Level{Level: level.Fourth}, queue.Configure{Queue: theQueue, Settings: settings}))
	for n := uint64(1); n <= 10; n++ {
		var b queue.Builder
		b.Add([]queue.ID{theQueue}, &queue.Message{Body: append(markedBody(n), make([]byte, 12<<10)...), TTL: queue.NoTTL})
		mustPropose(t, l, b.Seal(queue.Session{Incarnation: 1, Epoch: 1}, n))
		awaitEqual(t, ps)
	}
	time.Sleep(time.Second)
	return ps, l
}

// spoilMessage makes a sector in the middle of a message unreadable.
func spoilMessage(t *testing.T, p *process, n uint64) {
	fs := p.w.disks[p.id].fs
	b, err := fs.Peek(firstLogSegment)
	must(t, err)
	must(t, fs.Spoil(firstLogSegment, int64(bytes.Index(b, markedBody(n))+6<<10)))
	p.log.EmptyCaches()
}

// expectEntryOutage checks what the leader reports about one unavailable message.
func expectEntryOutage(t *testing.T, l *process, condition string, timesOut bool) {
	t.Helper()
	list, _ := l.group.UnavailableFiles()
	if len(list) != 1 {
		t.Fatalf("unavailable: %+v", list)
	}
	if f := list[0]; f.LogEntry == 0 || f.Stream != "q" || f.Messages != 1 || f.Condition != condition || (f.GiveUpAt != 0) != timesOut {
		t.Fatalf("unavailable: %+v", f)
	}
}

// expectGivenUp checks the ledger, and that no outage is left.
func expectGivenUp(t *testing.T, ps []*process, corrupt, byOperator uint64) {
	t.Helper()
	time.Sleep(5 * time.Second)
	for _, p := range ps {
		p.group.Locked(func(s *queue.State) {
			l := s.Queue(theQueue).Ledger()
			if !l.Balanced() || l.Count(queue.DiscardedCorrupt) != corrupt || l.Count(queue.DiscardedByOperator) != byOperator {
				t.Errorf("ledger of %s: %+v", p.id, l)
			}
		})
		if list, _ := p.group.UnavailableFiles(); len(list) > 0 || p.host.rebuilt.Load() > 0 {
			t.Errorf("%s reports %+v, and was rebuilt %d times", p.id, list, p.host.rebuilt.Load())
		}
	}
}

// recordsSetAside returns the content of the records that a node has set aside.
func recordsSetAside(t *testing.T, p *process) (records [][]byte) {
	fs := p.w.disks[p.id].fs
	names, err := fs.ReadDir("log")
	must(t, err)
	for _, name := range names {
		if strings.HasSuffix(name, ".orphan") {
			b, err := fs.Peek("log/" + name)
			must(t, err)
			records = append(records, b)
		}
	}
	return records
}

func TestReadErrorsNeverLoseALogEntry(t *testing.T) {
	for _, spoiled := range []string{"only replica", "all", "leader", "follower"} {
		t.Run(spoiled, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				ids := three
				if spoiled == "only replica" {
					ids = three[:1]
				}
				ps, l := lossWorld(t, 0, queue.Settings{}, ids...)
				for _, p := range ps {
					if (spoiled == "leader" && p != l) || (spoiled == "follower" && p != without(ps, l)[0]) {
						corruptMessage(t, p, 3, 0xff)
					} else {
						spoilMessage(t, p, 3)
					}
				}
				if readSeq(l, 3) == nil {
					t.Fatal("the message was read")
				}
				time.Sleep(30 * time.Second)
				expectEntryOutage(t, l, health.FileUnreadable, false)
				if err := l.group.removeReplica(three[2]); !errors.Is(err, errMayHaveLastCopy) {
					t.Fatalf("removal of a replica: %v", err)
				}
				for _, p := range ps {
					p.w.disks[p.id].fs.Unspoil()
				}
				expectGivenUp(t, ps, 0, 0)
				for _, p := range ps {
					must(t, readSeq(p, 3))
				}
			})
		})
	}
}

func TestCorruptLogEntryIsSetAsideAndGivenUpAfterTheWait(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ps, l := lossWorld(t, 30*time.Second, queue.Settings{}, three...)
		recovers := l.w.disks[without(ps, l)[0].id].fs
		intact, err := recovers.Peek(firstLogSegment)
		must(t, err)
		for _, p := range ps {
			corruptMessage(t, p, 3, 0xff)
			corruptMessage(t, p, 5, 0xff)
		}
		if readSeq(l, 5) == nil {
			t.Fatal("a corrupt message was read")
		}
		time.Sleep(10 * time.Second)
		expectEntryOutage(t, l, health.FileCorrupt, true)
		must(t, recovers.Poke(firstLogSegment, markedBody(5), int64(bytes.Index(intact, markedBody(5)))))
		expectGivenUp(t, ps, 0, 0)

		if readSeq(l, 3) == nil {
			t.Fatal("a corrupt message was read")
		}
		time.Sleep(25 * time.Second)
		expectEntryOutage(t, l, health.FileCorrupt, true)
		time.Sleep(5 * time.Second)
		expectGivenUp(t, ps, 1, 0)
		for _, p := range ps {
			if kept := recordsSetAside(t, p); len(kept) != 1 || !bytes.Contains(kept[0], markedBody(3)[8:]) || len(kept[0]) > 13<<10 {
				t.Errorf("%s has set %d records aside, want just that of message 3", p.id, len(kept))
			}
		}
	})
}

func TestOperatorGivesUpALogEntry(t *testing.T) {
	for condition, stream := range map[string]bool{health.FileCorrupt: false, health.FileUnreadable: true} {
		t.Run(condition, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				ps, l := lossWorld(t, -1, queue.Settings{Stream: stream}, three...)
				for _, p := range ps {
					if condition == health.FileCorrupt {
						corruptMessage(t, p, 3, 0xff)
					} else {
						spoilMessage(t, p, 3)
					}
				}
				if readSeq(l, 3) == nil {
					t.Fatal("the message was read")
				}
				giveUp := func(id queue.ID, confirm bool, want int) {
					t.Helper()
					files, err := without(ps, l)[0].host.GiveUpMessages(t.Context(), theGroup, id, confirm)
					if err != nil || len(files) != want || (want > 0 && stream != (files[0].OffsetsText() == "2")) {
						t.Fatalf("give up: %+v, %v", files, err)
					}
				}
				giveUp(theQueue, false, 1)
				giveUp(theQueue+1, true, 0)
				time.Sleep(10 * time.Second)
				expectEntryOutage(t, l, condition, false)
				giveUp(theQueue, true, 1)
				expectGivenUp(t, ps, 0, 1)
				if kept := recordsSetAside(t, l); len(kept) != 1 || !bytes.Contains(kept[0], markedBody(3)[8:]) {
					t.Errorf("the leader has set %d records aside, want that of message 3", len(kept))
				}
			})
		})
	}
}

func TestFailedRemovalOfALogEntryHasAnUnknownOutcome(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ps, l := lossWorld(t, -1, queue.Settings{}, three...)
		for _, p := range ps {
			corruptMessage(t, p, 3, 0xff)
		}
		follower := without(ps, l)[0] // stands for a leader that has just lost its leadership
		if readSeq(follower, 3) == nil {
			t.Fatal("a corrupt message was read")
		}
		time.Sleep(10 * time.Second)
		if _, err := follower.group.giveUpEntries(t.Context(), theQueue, true); err == nil || !strings.Contains(err.Error(), "may not have been") {
			t.Errorf("got the error %v, want an unknown outcome", err)
		}
	})
}

func TestOperatorRemovalsAreCountedAsSuch(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ps, l := repairWorld(t, newWorld(t), three[0])
		mustPropose(t, l, queue.EncodeCommands(
			queue.Configure{Queue: theQueue, Settings: queue.Settings{DeadLetters: true}},
			queue.Settle{Queue: theQueue, Kind: queue.Reject, Ranges: []queue.Range{{First: 3, Last: 3}}}))
		corruptMessage(t, l, 3, 1)
		if readSeq(l, 4) == nil {
			t.Fatal("a corrupt message was read")
		}
		files, err := l.host.GiveUpMessages(t.Context(), theGroup, theQueue, true)
		if err != nil || len(files) != 1 || files[0].Messages != 2 {
			t.Fatalf("give up: %+v, %v", files, err)
		}
		expectGivenUp(t, ps, 0, 1)
		l.group.Locked(func(s *queue.State) {
			if ledger := s.Queue(theQueue).Ledger(); ledger.Count(queue.DeadLetterByOperator) != 1 {
				t.Errorf("ledger: %+v", ledger)
			}
		})
	})
}

func TestUnreadableSnapshotIsRetriedUnlessAnotherReplicaLeads(t *testing.T) {
	refuse := func(p *process, err error) {
		s := p.w.disks[p.id].snapshots
		s.mu.Lock()
		defer s.mu.Unlock()
		s.refuse = func(int) error { return err }
	}
	unreadable := fmt.Errorf("%w: %w", log.ErrCorrupt, syscall.EIO)
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		ps, _ := repairWorld(t, w, three...)
		for _, p := range ps {
			must(t, p.group.snapshot())
			p.stop()
			refuse(p, unreadable)
		}
		for i, id := range three {
			ps[i] = w.start(id, three...)
		}
		time.Sleep(10 * time.Second)
		for _, p := range ps {
			if err := p.host.Ensure(theGroup, nil); !errors.Is(err, errAwaitsRead) || len(p.host.CorruptReplicas()) != 1 {
				t.Fatalf("open on %s: %v", p.id, err)
			}
		}
		for _, p := range ps {
			refuse(p, nil)
			must(t, p.host.Ensure(theGroup, nil))
		}
		wantAllBut(t, ps)

		broken := without(ps, awaitLeading(t, ps))[0]
		broken.stop()
		refuse(broken, unreadable)
		broken = w.start(broken.id, three...)
		await(t, "an empty replica", time.Minute, func() bool {
			_ = broken.host.Ensure(theGroup, nil) // fails until the leader is reachable
			return broken.host.rebuilt.Load() == 1
		})
	})
}
