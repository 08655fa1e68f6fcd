package group

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/lineage"
)

// overcompacted is a log from which compaction has removed all messages while compacted is set.
type overcompacted struct {
	Entries
	compacted *atomic.Bool
}

func (o overcompacted) IsMonotonic() bool { return true }

func (o overcompacted) Payload(index uint64) ([]byte, bool, error) {
	batch, fromDisk, err := o.Entries.Payload(index)
	if err == nil && o.compacted.Swap(false) {
		batch = queue.CompactBatch(batch, nil)
	}
	return batch, fromDisk, err
}

func TestAReplicaWithReplacedEntriesResynchronizesOnlyIfItLacksMessages(t *testing.T) {
	for want := range uint64(2) {
		bubble(t, func(t *testing.T) {
			w := newWorld(t)
			var compacted atomic.Bool
			w.wrap = func(_ string, e Entries) Entries { return overcompacted{e, &compacted} }
			ps, l := w.startWithQueue()
			mustPropose(t, l, padded(1))
			awaitEqual(t, ps)
			follower := without(ps, l)[0]
			compacted.Store(want == 1)
			if err := follower.host.VerifyBodies(theGroup, follower.group.raft.LastIndex()); err != nil {
				t.Fatal(err)
			}
			time.Sleep(20 * time.Second)
			if got := follower.host.rebuilt.Load(); got != want {
				t.Errorf("the replica was resynchronized %d times, want %d", got, want)
			}
		})
	}
}

// Edges ignore a leader whose term is below one that they have seen.
func TestTheOnlyReplicaTakesItsTermFromTheClockAfterARestart(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		w.replicas = []string{"a@1"}
		p := w.start("a@1", "a@1")
		mustPropose(t, awaitLeading(t, []*process{p}), configure)
		p.kill()
		floor := lineage.TermFloor(time.Now())
		if got := awaitLeading(t, []*process{w.start("a@1")}).group.raft.CurrentTerm(); got <= floor {
			t.Errorf("term after a restart = %d, want one above %d", got, floor)
		}
	})
}
