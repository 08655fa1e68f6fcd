package group

import (
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/cluster/peer"
)

// A leader of an older release does not account for the messages that earlier leaders omitted, so its transfer starts over.
func TestSnapshotTransferFromAnOlderReleaseRestartsAfterLeaderChange(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := newWorld(t).start("a@1", "a@1")
		awaitLeading(t, []*process{p})
		c := &snapshotPayload{group: p.group, storing: make(chan struct{}, 1)}
		first := c.Receive(3)
		must(t, first.Adopt(100, 2, make([]byte, ingestSyncBytes)))
		again := c.Receive(3)
		if have := again.Have(); have != 100 {
			t.Errorf("the same leader resumes after %d", have)
		}
		must(t, again.Adopt(200, 2, make([]byte, 1)))
		other := c.Receive(4)
		must(t, again.(*payloadSink).sync()) // simulate a late write from the old transfer
		if have := other.Have(); have != p.group.fsm.position() {
			t.Errorf("another leader resumes after %d", have)
		}
	})
}

func TestSnapshotTransferResumesOnlyFromValidProgress(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := newWorld(t).start("a@1", "a@1")
		awaitLeading(t, []*process{p})
		g := p.group
		for _, c := range []struct {
			name    string
			term    uint64
			change  func()
			resumes bool
		}{
			{"the same leader", 3, func() {}, true},
			{"a later leader", 4, func() {}, true},
			{"a deposed leader", 2, func() {}, false},
			{"a later recovery epoch", peer.FirstTerm(1), func() { g.epoch = 1 }, false},
			{"bodies that the log no longer has", 4, func() { logOf(p).gone[100] = true }, false},
		} {
			replica := &Group{id: g.id, entries: g.entries, transport: g.transport, stable: g.stable, fsm: g.fsm}
			g = replica
			must(t, (&snapshotPayload{group: replica, storing: make(chan struct{}, 1)}).Resume(3).Adopt(100, 2, make([]byte, ingestSyncBytes)))
			c.change()
			restarted := &snapshotPayload{group: replica, storing: make(chan struct{}, 1)}
			if have := restarted.Resume(c.term).Have(); (have == 100) != c.resumes {
				t.Errorf("%s: the transfer starts after entry %d, want resumed: %t", c.name, have, c.resumes)
			}
		}
	})
}

// Leaders change, messages are settled and the follower loses power during one rebuild. Little is sent twice.
func TestRebuildResumesAcrossLeaderChangesAndRestarts(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const backlog, size = 800, 64 << 10
		w := frequentSnapshots(newWorld(t))
		w.segments, w.rate = 16<<20, 4<<20
		ps, l := w.startWithQueue()
		away := without(ps, l)[0]
		rest := without(ps, away)
		away.kill()
		for i := uint64(1); i <= backlog; i++ {
			mustPropose(t, l, large(i))
		}
		time.Sleep(time.Second)
		mustPropose(t, l, settle(1, 10)) // after the snapshot, so the first leader omits messages that the snapshot lists
		back := w.start(away.id, three...)
		ingested := func() int {
			entries := w.disks[away.id].ingested
			entries.mu.Lock()
			defer entries.mu.Unlock()
			return entries.bytes / size
		}
		for _, threshold := range []int{140, 350, 560} {
			await(t, "more bodies", time.Minute, func() bool { return ingested() > threshold })
			next := without(rest, l)[0]
			must(t, l.group.transferTo(next.id))
			await(t, "the next leader", time.Minute, func() bool { return next.leads.Load() > 0 })
			l = next
			if threshold == 350 {
				back.kill()
				back = w.start(away.id, three...)
			}
		}
		await(t, "the rebuild", 5*time.Minute, func() bool { return back.group.fsm.position() >= backlog })
		awaitEqual(t, append(rest, back))
		if n := ingested(); n > backlog*12/10 {
			t.Errorf("%d bodies were sent for a backlog of %d", n, backlog)
		}
		if got := bodies(t, back); len(got) != backlog-10 || !slices.Equal(got, bodies(t, l)) {
			t.Errorf("the rebuilt replica has %d of %d messages", len(got), backlog-10)
		}
	})
}

func TestASnapshotIsThrottledOnlyWhileNoMajorityDependsOnIt(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const backlog = 300 // sending these takes 75 s
		w := frequentSnapshots(newWorld(t))
		w.segments, w.rate = 16<<20, 256<<10
		ps, l := w.startWithQueue()
		away, other := without(ps, l)[0], without(ps, l)[1]
		away.kill()
		for i := uint64(1); i <= backlog; i++ {
			mustPropose(t, l, large(i))
		}
		time.Sleep(time.Second)
		back := w.start(away.id, three...)
		time.Sleep(10 * time.Second)
		if at := back.group.fsm.position(); at >= backlog {
			t.Fatalf("the replica has reached entry %d despite the limit", at)
		}
		other.kill()
		await(t, "the rebuild", 8*time.Second, func() bool { return back.group.fsm.position() >= backlog })
	})
}

// After a power failure, the only up-to-date replica becomes leader. It can neither commit nor apply its log until a follower has caught up
// from a snapshot. Sending the snapshot must therefore not wait for the log to be applied.
func TestRestartedLeaderCanSendASnapshotWithoutFirstApplyingItsLog(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := frequentSnapshots(newWorld(t))
		ps, l := w.startWithQueue()
		away := without(ps, l)[0]
		rest := without(ps, away)
		away.kill()
		pacedRange(t, l, padded, 1, 100)
		time.Sleep(time.Second)
		paced(t, l, settle(1, 40)) // after the last snapshot
		awaitEqual(t, rest)
		for _, p := range rest {
			if logOf(p).compact() < 5 {
				t.Fatal("nothing was compacted")
			}
			snapshotStore := w.disks[p.id].snapshots
			taken := slices.Clone(snapshotStore.taken)
			p.kill()
			snapshotStore.taken = taken // drop the snapshot taken at shutdown
		}
		ps = []*process{w.start(l.id, three...), w.start(away.id, three...)}
		l = awaitLeading(t, ps)
		mustPropose(t, l, padded(101))
		awaitEqual(t, ps)
		for _, p := range ps {
			if got := bodies(t, p); len(got) != 61 || got[0] != 41 {
				t.Errorf("%s has %d messages of 61", p.id, len(got))
			}
		}
	})
}
