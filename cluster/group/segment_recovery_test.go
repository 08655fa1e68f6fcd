package group

import (
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// losingFirstFile prepares a follower with three segment files, of which the first becomes unusable. The follower's last snapshot predates
// the files. Compaction has freed all archived entries except those of the first two batches and the eighth batch.
func losingFirstFile(t *testing.T, lose func(*streamCluster, *process)) (c *streamCluster, p *process, cutAfter uint64, want []uint64) {
	t.Helper()
	c, p, cutAfter = snapshotBeforeArchiving(t, 35)
	inLog := runsOf(p)
	c.full.Store(false)
	c.awaitFiles(3, c.ps...)
	want = slices.Concat(bodies(t, p)[:8], bodies(t, p)[28:32], bodies(t, p)[messagesPerSegment:])
	lose(c, p)
	compactExcept(p, inLog[0], inLog[1], inLog[7])
	return c, p, cutAfter, want
}

// compactExcept compacts the log but keeps some runs, as happens if they share a log segment with live entries.
func compactExcept(p *process, kept ...queue.StreamRun) {
	entries := logOf(p)
	entries.compact()
	entries.mu.Lock()
	defer entries.mu.Unlock()
	for _, run := range kept {
		delete(entries.gone, run.Ref.Index)
	}
}

func runsOf(p *process) (runs []queue.StreamRun) {
	p.group.Locked(func(s *queue.State) { runs = slices.Collect(s.Queue(theQueue).Runs(0)) })
	return runs
}

func deleteFiles(c *streamCluster, p *process, positions ...int) {
	disk := c.w.disks[p.id].fs
	for _, i := range positions {
		must(c, disk.Remove(fileName(fileOf(p, i))))
	}
	must(c, disk.SyncDir("streams"))
}

func deleteFirstFile(c *streamCluster, p *process) { deleteFiles(c, p, 0) }

func TestForcedRecoveryUsesFilesThatFollowMessagesInTheLog(t *testing.T) {
	for name, lose := range map[string]func(*streamCluster, *process){
		"missing": deleteFirstFile,
		"corrupt": func(c *streamCluster, p *process) { flipBit(c.T, p, fileOf(p, 0), 100) },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c, p, cutAfter, want := losingFirstFile(t, lose)
				p = awaitLeading(t, []*process{c.forceRecovery(p, cutAfter)})
				time.Sleep(time.Minute)
				if got := bodies(t, p); !slices.Equal(got, want) {
					t.Errorf("the stream has the messages %v, want %v", got, want)
				}
			})
		})
	}
}

// The first, second and fourth of five files are missing, but the log still has their messages.
func TestForcedRecoveryFillsEveryHoleBetweenFiles(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, p, cutAfter := snapshotBeforeArchiving(t, 55)
		inLog := runsOf(p)
		c.full.Store(false)
		c.awaitFiles(5, c.ps...)
		want := bodies(t, p)
		deleteFiles(c, p, 0, 1, 3)
		compactExcept(p, slices.Concat(inLog[:20], inLog[30:40])...)
		p = awaitLeading(t, []*process{c.forceRecovery(p, cutAfter)})
		if got := bodies(t, p); !slices.Equal(got, want) {
			t.Errorf("the stream has the messages %v, want %v", got, want)
		}
		c.awaitFiles(5, p)
	})
}

func TestForcedRecoveryWaitsForDiskSpaceInsteadOfDroppingFiles(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, p, cutAfter, want := losingFirstFile(t, deleteFirstFile)
		c.full.Store(true)
		p = c.forceRecovery(p, cutAfter)
		time.Sleep(time.Minute)
		c.kill(p)
		p = c.w.start(p.id)
		time.Sleep(time.Minute)
		c.full.Store(false)
		awaitLeading(t, []*process{p})
		if got := bodies(t, p); !slices.Equal(got, want) {
			t.Errorf("the stream has the messages %v, want %v", got, want)
		}
	})
}

func TestForcedRecoveryRetriesAFailedCopy(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, p, cutAfter, want := losingFirstFile(t, deleteFirstFile)
		c.full.Store(true)
		p = c.forceRecovery(p, cutAfter)
		time.Sleep(time.Minute)
		c.w.disks[p.id].fs.FailOpens(syscall.EDQUOT)
		c.full.Store(false)
		time.Sleep(time.Minute)
		c.w.disks[p.id].fs.FailOpens(nil)
		awaitLeading(t, []*process{p})
		if got := bodies(t, p); !slices.Equal(got, want) {
			t.Errorf("the stream has the messages %v, want %v", got, want)
		}
	})
}

func TestForcedRecoveryDoesNotWaitForDiskSpaceBecauseOfCorruptFiles(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, p, cutAfter, _ := losingFirstFile(t, func(c *streamCluster, p *process) {
			for i := range 3 {
				flipBit(c.T, p, fileOf(p, i), 100)
			}
		})
		c.full.Store(true)
		awaitLeading(t, []*process{c.forceRecovery(p, cutAfter)})
	})
}
