package group

import (
	"slices"
	"testing"
	"time"
)

// A snapshot transfer starts over after a leader change. The old leader skipped the messages that it had settled, and the new leader's
// snapshot may still need their bodies.
func TestSnapshotTransferRestartsAfterLeaderChange(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := newWorld(t).start("a@1", "a@1")
		awaitLeading(t, []*process{p})
		c := &snapshotPayload{group: p.group}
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
