package group

import (
	"bytes"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// eraseRecordHeader zeroes the bytes before an entry's first message, so that the record cannot be repaired in place.
func eraseRecordHeader(p *process, n uint64) {
	const name, length = "log/0000000000000001.seg", 80
	fs := p.w.disks[p.id].fs
	b, err := fs.Peek(name)
	p.w.check(err)
	p.w.check(fs.Poke(name, make([]byte, length), int64(bytes.Index(b, markedBody(n))-length)))
	p.log.EmptyCaches()
}

func TestALeaderThatCannotRepairARecordTransfersLeadership(t *testing.T) {
	for name, replace := range map[string]bool{"a node is down": false, "a node is being replaced": true} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				w := newWorld(t)
				ps, l := repairWorld(t, w, three...)
				away, intact := without(ps, l)[0], without(ps, l)[1]
				away.stop()
				if replace {
					w.check(l.group.removeReplica(away.id))
					_ = l.group.Move(t.Context(), three, nil) // adds a non-voter, and returns ErrMoving
				}
				eraseRecordHeader(l, 3)
				if readSeq(l, 3) == nil {
					t.Fatal("a corrupt message was read")
				}
				time.Sleep(20 * time.Second)
				if leading([]*process{intact}) == nil || !intact.group.isVoter(l.id) {
					t.Fatalf("the intact replica must lead, and the other must still vote: %+v", intact.group.Status())
				}
				if intact.group.transferTo(l.id) == nil {
					t.Fatal("the corrupt replica accepted leadership")
				}
				ps = []*process{l, intact, w.start(away.id, three...)}
				reconcile(t, ps, three...)
				await(t, "an empty replica", time.Minute, func() bool { return l.host.rebuilt.CompareAndSwap(1, 0) })
				reconcile(t, ps, three...)
				wantAllBut(t, ps)
			})
		})
	}
}

func TestABackupWaitsForARepair(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ps, l := repairWorld(t, newWorld(t), three...)
		p := without(ps, l)[0]
		var it queue.Item
		p.group.Locked(func(s *queue.State) { it, _ = s.Queue(theQueue).Lookup(3) })
		c := p.group.StartCapture([]queue.ID{theQueue})
		defer c.Release()
		_, err := c.Cut()
		p.w.check(err)
		mustPropose(t, l, settle(1, 10))
		awaitEqual(t, ps)
		corruptMessage(t, p, 3, 1)
		payload, err := c.Payload(it.Ref.Index)
		if err != nil || !bytes.Contains(payload, markedBody(3)) {
			t.Fatalf("captured entry: %q, %v", payload, err)
		}
	})
}

func TestALostDeadLetterIsCounted(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ps, l := repairWorld(t, newWorld(t), three[0])
		mustPropose(t, l, queue.EncodeCommands(
			queue.Configure{Queue: theQueue, Settings: queue.Settings{DeadLetters: true}},
			queue.Settle{Queue: theQueue, Kind: queue.Reject, Ranges: []queue.Range{{First: 3, Last: 3}}}))
		corruptMessage(t, l, 3, 1)
		if readSeq(l, 4) == nil {
			t.Fatal("a corrupt message was read")
		}
		wantAllBut(t, ps, 3, 4)
		l.group.Locked(func(s *queue.State) {
			ledger := s.Queue(theQueue).Ledger()
			if ledger.Count(queue.DeadLetterCorrupt) != 1 || ledger.Count(queue.DiscardedCorrupt) != 1 || !ledger.Balanced() {
				t.Errorf("ledger: %+v", ledger)
			}
		})
	})
}

// Opening the snapshot store removes unfinished snapshots, so a query must not do that to a replica that is starting.
func TestTheEndOfALogIsReadWithoutOpeningTheSnapshots(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ps, _ := repairWorld(t, newWorld(t), three...)
		closed := &Host{cfg: ps[0].host.cfg}
		closed.cfg.Snapshots = nil
		if c, err := closed.inspectClosed(theGroup); err != nil || c.LastIndex == 0 || c.LastIndex+1 == 0 {
			t.Fatalf("closed replica: %+v, %v", c, err)
		}
	})
}

func TestAnotherNodeCanInspectAClosedReplica(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		ps, _ := repairWorld(t, w, three...)
		for _, p := range ps {
			crash(p)
			corruptMessage(t, p, 7, 0xff)
		}
		closed, other := w.start(three[0], three...), w.start(three[1], three...)
		c, err := other.host.ClosedReplica(t.Context(), closed.id, theGroup)
		if err != nil || !c.Corrupt || c.ReadableTerm == 0 || c.LastIndex != c.ReadableIndex+2 {
			t.Fatalf("closed replica: %+v, %v", c, err)
		}
	})
}
