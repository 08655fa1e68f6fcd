//go:build system

package group

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/log/memfs"
)

const (
	smallSegment = 512 << 10        // holds 7 large messages
	smallDisk    = 8 * smallSegment // holds about 45
)

// withReserves returns a world whose nodes handle a full disk as a real node does.
func withReserves(t *testing.T) *world {
	w := newWorld(t)
	w.reserve, w.repairs, w.segments = true, true, smallSegment
	w.limits = SnapshotLimits{Bytes: smallSegment, Trailing: smallSegment / 2, TrailingEmpty: 4 << 10}
	return w
}

func usedBytes(t *testing.T, disk *memfs.FS) (bytes int64) {
	t.Helper()
	for _, dir := range []string{"log", "streams"} {
		names, err := disk.ReadDir(dir)
		must(t, err)
		for _, name := range names {
			if f, err := disk.Open(dir + "/" + name); err == nil { // compaction may have removed the file
				size, err := f.Size()
				must(t, errors.Join(err, f.Close()))
				bytes += size
			}
		}
	}
	return bytes
}

// powerCycle restarts a node after a power failure, with a disk of the given size.
func (w *world) powerCycle(p *process, diskBytes int64, initial ...string) *process {
	snapshots := w.disks[p.id].snapshots
	refuse := func(err error) {
		snapshots.mu.Lock()
		defer snapshots.mu.Unlock()
		snapshots.broken = err
	}
	refuse(errNoRoom) // prevents a final snapshot
	p.kill()
	refuse(nil)
	w.disks[p.id].fs.Limit(diskBytes)
	return w.start(p.id, initial...)
}

func numbers(first, last, step uint64) (list []uint64) {
	for n := first; n <= last; n += step {
		list = append(list, n)
	}
	return list
}

// settleAllBut settles the messages from 1 to last that are not in keep.
func settleAllBut(keep []uint64, last uint64) []byte {
	c := queue.Settle{Queue: theQueue, Kind: queue.Ack, Bytes: queue.UnknownBytes}
	for n := uint64(1); n <= last; n++ {
		if !slices.Contains(keep, n) {
			c.Ranges = append(c.Ranges, queue.Range{First: n, Last: n})
		}
	}
	return queue.EncodeCommands(c)
}

func expectBodies(t *testing.T, p *process, want []uint64) {
	t.Helper()
	if got := bodies(t, p); !slices.Equal(got, want) {
		t.Fatalf("%s has messages %v, want %v", p.id, got, want)
	}
}

// overfill publishes a backlog that the follower cannot store, and checks that the follower keeps what it has stored.
func overfill(t *testing.T, l, follower *process, backlog uint64) {
	t.Helper()
	pacedRange(t, l, large, 1, backlog)
	time.Sleep(30 * time.Second)
	stored := bodies(t, follower)
	if !follower.log.Full() || len(stored) >= int(backlog) || !slices.Equal(stored, numbers(1, uint64(len(stored)), 1)) {
		t.Fatalf("the follower has messages %v; full: %t", stored, follower.log.Full())
	}
}

// expectRecovery checks that the follower catches up, and then forms a majority with the leader.
func expectRecovery(t *testing.T, ps []*process, l, follower *process, next uint64, left []uint64) {
	t.Helper()
	recovered := false
	defer func() {
		if !recovered {
			t.Logf("the follower has applied %d of %d entries; full: %t; asking the leader for live data: %t",
				follower.group.fsm.position(), l.group.fsm.position(), follower.log.Full(), follower.group.space.follower.asking.Load())
		}
	}()
	await(t, "the follower's recovery", 30*time.Second, func() bool { return hash(follower) == hash(l) && !follower.log.Full() })
	recovered = true
	expectBodies(t, follower, left)
	without(without(ps, l), follower)[0].kill()
	mustPropose(t, l, large(next))
	if s := l.group.Status(); len(s.Replicas) != 3 || follower.host.Stats().Rebuilt > 0 {
		t.Errorf("the follower was replaced: %+v", s)
	}
}

func TestFullFollowerRecoversOnceTheMessagesAreGone(t *testing.T) {
	for _, c := range []struct {
		name    string
		backlog uint64
		left    []uint64
		removal []byte // nil: the other messages are settled
	}{
		{name: "purged", backlog: 100, left: []uint64{100}, removal: queue.EncodeCommands(queue.Purge{Queue: theQueue, Through: 99})},
		{name: "queue deleted", backlog: 100, removal: queue.EncodeCommands(queue.Forget{Queue: theQueue})},
		{name: "consumed except the newest", backlog: 200, left: numbers(180, 200, 1)},
		{name: "every segment stays half live", backlog: 56, left: numbers(1, 56, 2)},
	} {
		for _, restart := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, restart %t", c.name, restart), func(t *testing.T) {
				bubble(t, func(t *testing.T) {
					w := withReserves(t)
					ps, l := w.startWithQueue()
					follower := without(ps, l)[0]
					w.disks[follower.id].fs.Limit(smallDisk)
					overfill(t, l, follower, c.backlog)
					if restart {
						i := slices.Index(ps, follower)
						follower = w.powerCycle(follower, smallDisk, three...)
						ps[i] = follower
					}
					if c.removal == nil {
						c.removal = settleAllBut(c.left, c.backlog)
					}
					mustPropose(t, l, c.removal)
					expectRecovery(t, ps, l, follower, c.backlog+1, c.left)
				})
			})
		}
	}
}

// The follower's disk fills with the bodies of a snapshot that it never installs.
func TestFollowerThatFilledUpDuringASnapshotTransferRecovers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := withReserves(t)
		ps, l := w.startWithQueue()
		i := slices.Index(ps, without(ps, l)[0])
		ps[i].kill()
		pacedRange(t, l, large, 1, 100)
		w.disks[ps[i].id].fs.Limit(smallDisk)
		ps[i] = w.start(ps[i].id, three...)
		time.Sleep(30 * time.Second)
		if !ps[i].log.Full() || !logOf(ps[i]).Adopted() {
			t.Fatal("the transfer did not fill the disk")
		}
		left := append([]uint64{3, 20}, numbers(85, 100, 1)...)
		mustPropose(t, l, settleAllBut(left, 100))
		expectRecovery(t, ps, l, ps[i], 101, left)
	})
}

// A follower that has dropped bodies, and is still too full to store their settlement, has every live message that it ever stored.
func TestFullFollowerDropsOnlySettledMessages(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := withReserves(t)
		ps, l := w.startWithQueue()
		follower := without(ps, l)[0]
		w.disks[follower.id].fs.Limit(smallDisk)
		overfill(t, l, follower, 200)
		stored := uint64(len(bodies(t, follower)))
		live := append(numbers(1, 29, 2), numbers(30, 200, 1)...)
		mustPropose(t, l, settleAllBut(live, 200))
		time.Sleep(time.Minute)
		if hash(follower) == hash(l) {
			t.Fatal("the follower has caught up")
		}
		for _, p := range ps {
			p.kill()
		}
		w.live(RecoveryEpoch{Number: 1, Heir: follower.id}, follower)
		source := w.start(follower.id)
		awaitLeading(t, []*process{source})
		got := bodies(t, source) // fails if a listed message has no body
		if slices.Contains(got, 2) {
			t.Errorf("nothing was dropped: %v", got)
		}
		for _, n := range live {
			if n <= stored && !slices.Contains(got, n) {
				t.Errorf("live message %d is lost: %v", n, got)
			}
		}
	})
}

// Another program takes all free space. Only the stream's files can be freed.
func TestFullFollowerDeletesTheFilesThatRetentionRemoved(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newStreamCluster(t, func(w *world) { w.reserve, w.segments = true, 128<<10 })
		c.propose(raiseLevel)
		c.publish(200)
		c.awaitFiles(20, c.ps...)
		time.Sleep(time.Minute)
		follower := c.follower()
		disk := c.w.disks[follower.id].fs
		oldest := fileName(fileOf(follower, 0))
		disk.Limit(1)
		c.publish(100)
		time.Sleep(30 * time.Second)
		if _, err := disk.Peek(oldest); err != nil || hash(follower) == hash(c.leader()) {
			t.Fatalf("the follower has caught up, or has lost a file: %v", err)
		}
		kept := fileName(fileOf(follower, 19))
		c.purge(19 * messagesPerSegment)
		await(t, "the deletion of the oldest file", 30*time.Second, func() bool {
			_, err := disk.Peek(oldest)
			return err != nil
		})
		time.Sleep(30 * time.Second)
		if _, err := disk.Peek(kept); err != nil {
			t.Errorf("a retained file was deleted: %v", err)
		}
	})
}

// The only replica refuses publishes, but logs any number of other commands, with no free space at all and across a restart.
func TestFullSingleNodeRecovers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const id = "a@1"
		w := withReserves(t)
		p := w.start(id, id)
		awaitLeading(t, []*process{p})
		mustPropose(t, p, configure)
		w.disks[id].fs.Limit(smallDisk)
		next := uint64(1)
		for ; propose(t, p, large(next)).err == nil; next++ {
			time.Sleep(10 * time.Millisecond)
		}
		if err := propose(t, p, large(next)).err; !errors.Is(err, errDiskFull) || p.led.Load() != 1 {
			t.Fatalf("publish: %v, after %d periods as leader", err, p.led.Load())
		}
		size := usedBytes(t, w.disks[id].fs)
		p = w.powerCycle(p, size, id)
		awaitLeading(t, []*process{p})
		marks := queue.EncodeCommands(slices.Repeat([]queue.Command{queue.Mark{Queue: theQueue, Seq: 1}}, 200)...)
		for range 3 * smallSegment / len(marks) {
			mustPropose(t, p, marks)
			time.Sleep(200 * time.Millisecond)
		}
		left := numbers(1, next-1, 3)
		mustPropose(t, p, settleAllBut(left, next-1))
		await(t, "free space", 30*time.Second, func() bool { return !p.log.Full() })
		mustPropose(t, p, large(next))
		expectBodies(t, p, append(left, next))
	})
}

func TestForcedRecoveryNeedsNoFreeSpace(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := withReserves(t)
		ps, l := w.startWithQueue()
		pacedRange(t, l, large, 1, 10)
		survivor := without(ps, l)[0]
		disk := w.disks[survivor.id].fs
		disk.Limit(usedBytes(t, disk))
		marks := queue.EncodeCommands(slices.Repeat([]queue.Command{queue.Mark{Queue: theQueue, Seq: 1}}, 200)...)
		for range 2 * smallSegment / len(marks) { // uses up the regular segments
			mustPropose(t, l, marks)
		}
		awaitEqual(t, ps)
		for _, p := range without(ps, survivor) {
			p.kill()
		}
		// The survivor keeps running. After a restart, its log would accept any entry until it has noticed that the disk is full.
		probe := &raft.Log{Index: 1, Term: 1}
		if err := survivor.log.Group(theGroup + 1).StoreLog(probe); !errors.Is(err, log.ErrNoSpace) {
			t.Fatalf("a regular append to the survivor's log: %v", err)
		}
		w.live(RecoveryEpoch{Number: 1, Heir: survivor.id}, survivor)
		must(t, survivor.host.Ensure(theGroup, three))
		awaitLeading(t, []*process{survivor})
		survivor.group = survivor.reopened()
		expectBodies(t, survivor, numbers(1, 10, 1))
	})
}

// moveToNewEntry returns a batch that replaces message n with a copy, as the release of a scheduled message does.
func moveToNewEntry(n uint64) []byte {
	var b queue.Builder
	body := binary.BigEndian.AppendUint64(nil, n)
	b.Add([]queue.ID{theQueue}, &queue.Message{Body: append(body, make([]byte, 64<<10)...), TTL: queue.NoTTL})
	return queue.EncodeMixed(b.SealCarried(), queue.Redelay{Copies: queue.Copies{Queue: theQueue, Numbers: []uint64{n}}})
}

// A full follower drops the old copy of a moved message only when a majority has the new copy. Each replica of that majority has a longer
// log, which makes it the better recovery source. If all of them are lost, the recovery counts every dropped message.
func TestFullFollowerDropsMovedMessagesOnlyWhenAMajorityHasThem(t *testing.T) {
	const backlog, moved = 100, 14
	bubble(t, func(t *testing.T) {
		w := withReserves(t)
		ps, l := w.startWithQueue()
		mustPropose(t, l, raiseLevel)
		follower, other := without(ps, l)[0], without(ps, l)[1]
		w.disks[follower.id].fs.Limit(smallDisk)
		overfill(t, l, follower, backlog)
		stored := bodies(t, follower)

		other.kill()
		for n := uint64(1); n <= moved; n++ {
			l.group.Propose(moveToNewEntry(n), func([]queue.Result, error) {})
		}
		time.Sleep(time.Minute)
		logOf(follower).EvictCached()
		expectBodies(t, follower, stored) // only the leader has the new copies; reading also caches the old ones

		other = w.start(other.id, three...)
		time.Sleep(time.Minute)
		for _, p := range []*process{l, other} {
			expectBodies(t, p, append(numbers(moved+1, backlog, 1), numbers(1, moved, 1)...))
			if p.group.raft.LastIndex() <= follower.group.raft.LastIndex() {
				t.Errorf("the log of %s is not longer than the full follower's", p.id)
			}
		}
		l.kill()
		other.kill()
		w.live(RecoveryEpoch{Number: 1, Heir: follower.id}, follower)
		must(t, follower.host.Ensure(theGroup, three))
		awaitLeading(t, []*process{follower})
		follower.group = follower.reopened()
		left := bodies(t, follower)
		var ledger queue.Ledger
		follower.group.Locked(func(s *queue.State) { ledger = s.Queue(theQueue).Ledger() })
		if lost := ledger.Count(queue.DiscardedInRecovery); lost == 0 || lost > moved || !slices.Equal(left, stored[lost:]) {
			t.Errorf("the recovery counts %d lost messages, and has kept %v of %v", lost, left, stored)
		}
	})
}

// Raft normally keeps the newest entries for lagging followers, also if their messages are gone.
func TestDiskAlarmFreesTheTrailingLog(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := withReserves(t)
		w.limits = SnapshotLimits{}
		ps, l := w.startWithQueue()
		pacedRange(t, l, large, 1, 100)
		mustPropose(t, l, settle(1, 99))
		time.Sleep(time.Minute)
		for _, p := range ps {
			if used := usedBytes(t, w.disks[p.id].fs); used < smallDisk {
				t.Fatalf("%s uses only %d bytes without an alarm", p.id, used)
			}
			w.disks[p.id].low.Store(true)
		}
		time.Sleep(20 * time.Second)
		for _, p := range ps {
			if used := usedBytes(t, w.disks[p.id].fs); used > 4*smallSegment { // the reserve, and the active and the next segment
				t.Errorf("%s still uses %d bytes", p.id, used)
			}
			expectBodies(t, p, []uint64{100})
		}
	})
}

func TestReplicaWithoutSpaceForFilesSaysSoUntilItHasFetchedThem(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newStreamCluster(t)
		c.propose(raiseLevel)
		short := c.follower()
		c.kill(short)
		c.publish(30)
		c.awaitFiles(3, without(c.ps, short)...)
		c.full.Store(true)
		short = c.restart(short)
		time.Sleep(time.Minute)
		if !short.host.LacksSpaceForFiles() || !short.group.Incomplete() || c.leader().group.Incomplete() {
			t.Fatalf("lacks space: %t, incomplete: %t", short.host.LacksSpaceForFiles(), short.group.Incomplete())
		}
		c.full.Store(false)
		c.awaitFiles(3, short)
		await(t, "a complete replica", 5*time.Second, func() bool { return !short.host.LacksSpaceForFiles() && !short.group.Incomplete() })
	})
}
