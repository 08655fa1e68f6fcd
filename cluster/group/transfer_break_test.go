//go:build !race || long

// These tests transfer tens of megabytes, so the race detector makes them too slow for the quick tiers.

package group

import (
	"slices"
	"testing"
	"time"
)

// An interrupted snapshot transfer resumes where it stopped. Meanwhile, the group keeps committing under the same leader and term.
func TestInterruptedSnapshotTransferResumes(t *testing.T) {
	interruptTransfer(t, []int{200, 400}, func(w *world, follower, _ *process) {
		cut(w.network, follower)    // cut all of the follower's links, or the third node would relay the transfer
		time.Sleep(8 * time.Second) // wait for the silent connection to time out
		w.network.HealAll()
	})
}

// If only the path between the leader and the follower fails, the transfer resumes through the third node.
func TestBrokenTransferResumesThroughARelay(t *testing.T) {
	interruptTransfer(t, []int{200}, func(w *world, follower, leader *process) {
		w.network.Partition([]string{follower.id[:1]}, []string{leader.id[:1]})
	})
}

// interruptTransfer sends a backlog to a follower. It calls interrupt whenever the follower's message count passes a threshold.
func interruptTransfer(t *testing.T, thresholds []int, interrupt func(w *world, follower, leader *process)) {
	t.Helper()
	bubble(t, func(t *testing.T) {
		w := frequentSnapshots(newWorld(t))
		w.segments, w.rate = 16<<20, 4<<20
		ps, l := w.startWithQueue()
		away := without(ps, l)[0]
		away.kill()
		const backlog = 600 // number of 64 KiB messages; sending them takes 10 s
		for i := uint64(1); i <= backlog; i++ {
			mustPropose(t, l, large(i))
		}
		time.Sleep(time.Second)
		back := w.start(away.id, three...)
		rest := without(ps, away)
		term := l.group.Status().Term
		countIngested := func() int { // counts ingested messages of the backlog
			entries := logOf(back)
			entries.mu.Lock()
			defer entries.mu.Unlock()
			return entries.bytes / (64 << 10)
		}
		var slowest time.Duration
		next, breaks := uint64(backlog), 0
		await(t, "the follower", 5*time.Minute, func() bool {
			next++
			began := time.Now()
			mustPropose(t, l, numbered(next))
			slowest = max(slowest, time.Since(began))
			time.Sleep(20 * time.Millisecond)
			if breaks < len(thresholds) && countIngested() > thresholds[breaks] {
				breaks++
				interrupt(w, back, l)
			}
			return logOf(back).first() > 0 && back.group.fsm.position() >= backlog
		})
		if breaks != len(thresholds) {
			t.Errorf("the transfer was broken %d times", breaks)
		}
		if n := countIngested(); n < backlog-60 || n > backlog+2*ingestSyncBytes/(64<<10)+20 {
			t.Errorf("%d of %d bodies were ingested", n, backlog)
		}
		if slowest > 500*time.Millisecond {
			t.Errorf("a proposal took %v meanwhile", slowest)
		}
		ps = append(rest, back)
		awaitEqual(t, ps)
		if now := l.group.Status(); now.Term != term || now.State != "Leader" {
			t.Errorf("term %d became %d, %s is %s", term, now.Term, l.id, now.State)
		}
		if got, want := bodies(t, back), bodies(t, l); !slices.Equal(got, want) || len(got) != int(next) {
			t.Errorf("%d messages of %d", len(got), next)
		}
	})
}

// A transfer's duration is its size divided by the rate limit. Time is virtual, so there is no other overhead.
func TestSnapshotTransferObeysItsRateLimit(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const (
			rate    = 1 << 20
			backlog = 320 // number of 64 KiB messages; sending them takes 20 s
		)
		w := frequentSnapshots(newWorld(t))
		w.segments, w.rate = 16<<20, rate
		ps, l := w.startWithQueue()
		away := without(ps, l)[0]
		away.kill()
		for i := uint64(1); i <= backlog; i++ {
			mustPropose(t, l, large(i))
		}
		await(t, "a snapshot of the backlog", time.Minute, func() bool { return logOf(l).first() > backlog-60 })
		back := w.start(away.id, three...)
		ingested := func() int {
			entries := logOf(back)
			entries.mu.Lock()
			defer entries.mu.Unlock()
			return entries.bytes
		}
		// Start timing when the first bodies arrive. This excludes the leader's delay in noticing the follower.
		await(t, "the first bodies", time.Minute, func() bool { return ingested() > 0 })
		start, before := time.Now(), ingested()
		await(t, "the snapshot", 5*time.Minute, func() bool { return back.group.fsm.position() >= backlog })
		took, sent := time.Since(start), ingested()-before
		if sent < backlog/2*64<<10 {
			t.Errorf("only %d bytes came after the first %d, in %v", sent, before, took)
		}
		if due := time.Duration(sent) * time.Second / rate; took < due*3/4 || took > due*3/2 {
			t.Errorf("%d bytes took %v, want about %v", sent, took, due)
		}
	})
}
