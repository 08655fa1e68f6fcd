package group

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// A follower keeps its acknowledged entries, however long its disk stays full.
func TestFollowerWithoutSpaceKeepsItsLog(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := frequentSnapshots(newWorld(t))
		ps, l := w.startWithQueue()
		pacedRange(t, l, padded, 1, 100)
		awaitEqual(t, ps)
		full := without(ps, l)[0]
		last := full.group.raft.LastIndex()
		w.disks[full.id].ingested.fill(true)
		mustPropose(t, l, padded(101))
		time.Sleep(10 * time.Minute)
		if now, err := logOf(full).LastIndex(); err != nil || now != last {
			t.Errorf("its log ends with entry %d, %v; it was %d", now, err, last)
		}
		w.disks[full.id].ingested.fill(false)
		mustPropose(t, l, padded(102))
		time.Sleep(15 * time.Second) // longer than Raft's maximum backoff
		awaitEqual(t, ps)
	})
}

// A partitioned leader accumulates uncommitted entries. It later receives a snapshot that ends before the last of those entries.
func TestDeposedLeaderWithLongUncommittedTailCatchesUp(t *testing.T) {
	reopens := 0
	for range 4 {
		bubble(t, func(t *testing.T) {
			if deposed(t) {
				reopens++
			}
		})
	}
	if reopens == 0 {
		t.Error("no snapshot replaced the end of a log")
	}
}

// deposed reconnects a partitioned leader with a long tail of uncommitted entries. It reports whether that replica was reopened. A reopen
// happens if the snapshot arrives before AppendEntries has truncated the tail.
func deposed(t *testing.T) (wasReopened bool) {
	t.Helper()
	w := frequentSnapshots(newWorld(t))
	ps, old := w.startWithQueue()
	pacedRange(t, old, padded, 1, 20)
	awaitEqual(t, ps)
	rest := without(ps, old)
	w.network.Partition([]string{old.id[:1]}, []string{rest[0].id[:1], rest[1].id[:1]})
	for range 400 {
		old.group.Propose(padded(1000), func([]queue.Result, error) {})
	}
	l := awaitLeading(t, rest)
	pacedRange(t, l, padded, 21, 150)
	time.Sleep(time.Second)
	tail, first := old.group.raft.LastIndex(), firstIndex(t, l)
	if tail <= l.group.raft.LastIndex() || first < 30 {
		t.Fatalf("the old leader's log ends with %d, the new one's begins with %d", tail, first)
	}
	w.network.HealAll()
	await(t, "the end of the tail", time.Minute, func() bool { // the replica is reopened unless entries arrive before the snapshot
		g := old.reopened()
		return g != nil && g.raft.LastIndex() < tail
	})
	wasReopened = old.reopened() != old.group
	old.group = old.reopened()
	awaitEqual(t, ps)
	if got := bodies(t, old); len(got) != 150 {
		t.Errorf("%d messages of 150", len(got))
	}
	mustPropose(t, l, padded(151))
	w.prefer(old.id)
	await(t, "leading", time.Minute, func() bool { return old.leads.Load() == 1 })
	return wasReopened
}
