package group

import (
	"errors"
	"syscall"
	"testing"
	"time"
)

// A process without free file descriptors cannot read its log, although the log is intact. Committed entries are
// applied once a descriptor is available, and no replica is discarded.
func TestReplicasWaitForAFreeFileDescriptor(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		ps, l := w.startWithQueue()
		pacedRange(t, l, large, 1, 60)
		awaitEqual(t, ps)
		short := without(ps, l)[0]
		rest := without(ps, short)
		for _, p := range ps {
			p.kill()
		}
		w.cache, w.files = 1<<10, 1 // every read must open a file
		w.disks[short.id].snapshots.clear()
		w.prefer(short.id) // if this node becomes leader, it cannot read its log and must step down
		short = w.start(short.id, three...)
		disk := w.disks[short.id].fs
		disk.FailOpens(syscall.EMFILE)
		ps = []*process{short}
		for _, p := range rest {
			ps = append(ps, w.start(p.id, three...))
		}
		time.Sleep(time.Minute)
		if applied := short.group.fsm.position(); applied >= 60 {
			t.Errorf("%d entries were applied without a descriptor", applied)
		}
		mustPropose(t, awaitLeading(t, ps[1:]), large(61))
		// Stopping the node must not wait for a descriptor.
		stopped := make(chan struct{})
		go func() {
			short.stopHosts()
			close(stopped)
		}()
		select {
		case <-stopped:
		case <-time.After(time.Minute):
			t.Error("it does not stop")
		}
		disk.FailOpens(nil)
		<-stopped
		short.stop()
		short = w.start(short.id, three...)
		ps[0] = short
		awaitLeading(t, ps)
		awaitEqual(t, ps)
		if f := short.host.Stats(); f.Rebuilt+uint64(f.Damaged) > 0 {
			t.Errorf("%d replicas were rebuilt, %d are corrupt", f.Rebuilt, f.Damaged)
		}
		if got := bodies(t, short); len(got) != 61 {
			t.Errorf("%d messages of 61", len(got))
		}
	})
}

// If opening a replica fails for lack of file descriptors, the host keeps the replica and retries.
func TestDescriptorShortageDoesNotMarkAReplicaCorrupt(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		ps, l := w.startWithQueue()
		pacedRange(t, l, large, 1, 60)
		awaitEqual(t, ps)
		short := without(ps, l)[0]
		short.kill()
		w.cache, w.files = 1<<10, 1
		w.disks[short.id].snapshots.clear()
		short = w.start(short.id, three...)
		must(t, short.host.Retire(theGroup))
		w.disks[short.id].snapshots.clear()
		disk := w.disks[short.id].fs
		disk.FailOpens(syscall.EMFILE)
		if err := short.host.Ensure(theGroup, three); err == nil || len(short.host.CorruptReplicas()) > 0 {
			t.Errorf("ensure: %v, corrupt: %v", err, short.host.CorruptReplicas())
		}
		disk.FailOpens(nil)
		must(t, short.host.Ensure(theGroup, three))
		short.group = short.reopened()
		awaitEqual(t, append(without(ps, ps[0])[:0:0], l, short))
		if f := short.host.Stats(); f.Rebuilt > 0 {
			t.Errorf("%d replicas were rebuilt", f.Rebuilt)
		}
	})
}

// If hashicorp/raft cannot open the newest snapshot, it falls back to an older snapshot. Warren must prevent that, because the log entries
// between the two snapshots are gone.
func TestDescriptorShortageDoesNotRestoreAnOlderSnapshot(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := frequentSnapshots(newWorld(t))
		ps, l := w.startWithQueue()
		pacedRange(t, l, padded, 1, 300)
		awaitEqual(t, ps)
		short := without(ps, l)[0]
		must(t, short.host.Retire(theGroup))
		snapshotStore := w.disks[short.id].snapshots
		taken, _ := snapshotStore.List()
		if first := firstIndex(t, short); len(taken) < 2 || first <= taken[1].Index+1 {
			t.Fatalf("%d snapshots, and a log from %d on", len(taken), first)
		}
		snapshotStore.mu.Lock()
		snapshotStore.opened = 0
		snapshotStore.refuse = func(opened int) error {
			if opened == 2 {
				return syscall.EMFILE
			}
			return nil
		}
		snapshotStore.mu.Unlock()
		if err := short.host.Ensure(theGroup, three); !errors.Is(err, syscall.EMFILE) || len(short.host.CorruptReplicas()) > 0 {
			t.Errorf("ensure: %v, corrupt: %v", err, short.host.CorruptReplicas())
		}
		must(t, short.host.Ensure(theGroup, three))
		short.group = short.reopened()
		awaitEqual(t, ps)
	})
}
