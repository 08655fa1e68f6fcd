package group

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/internal/objectstore"
)

// The follower still lists the segment as offloaded, and the corrupt object has the right size.
func TestTieringKeepsTheLastCopyOnAFollowerThatHasMissedTheRecall(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newTieredCluster(t, 1)
		p := c.follower()
		rest, release := without(c.ps, p), p.group.archive.KeepFiles()
		c.keepLocal(0)
		c.await(1, 0, rest...)
		c.await(1, 1, p)
		time.Sleep(5 * time.Second)
		cut(c.w.network, p)
		c.store.SetContent(c.key(0), make([]byte, c.ids[0].Size))
		c.propose(queue.EncodeCommands(queue.RecallSegment{Queue: theQueue, Number: committedSegments(p)[0].Number}))
		release()
		time.Sleep(time.Minute)
		if !p.host.archives.Files.Has(c.ids[0]) {
			t.Fatal("the follower has deleted the last intact copy")
		}
		c.w.network.HealAll()
		c.expectObjects(0)
		c.await(1, 0, c.ps...)
	})
}

func TestTieringKeepsTheLastCopyOnARemovedReplicaThatReachesOnlyAStaleFollower(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newTieredCluster(t, 1)
		leaving := c.follower()
		defer leaving.group.archive.KeepFiles()()
		c.keepLocal(0)
		rest := without(c.ps, leaving)
		c.await(1, 0, rest...)
		c.w.replicas = []string{rest[0].id, rest[1].id, "d@1"}
		stale := c.w.start("d@1")
		reconcile(t, append(c.ps, stale), c.w.replicas...)
		c.await(1, 0, stale)
		c.w.network.Partition([]string{leaving.id[:1], "d"}, []string{rest[0].id[:1], rest[1].id[:1]})
		c.store.SetContent(c.key(0), make([]byte, c.ids[0].Size))
		recall := queue.RecallSegment{Queue: theQueue, Number: committedSegments(stale)[0].Number}
		mustPropose(t, awaitLeading(t, rest), queue.EncodeCommands(recall))
		err := leaving.host.archives.ReleaseGroup(t.Context(), theGroup, func() bool { return false })
		if err == nil || !leaving.host.archives.Files.Has(c.ids[0]) {
			t.Errorf("the removed replica has not kept the last intact copy: %v", err)
		}
	})
}

// uploadETags is like a real store, which computes an ETag from the uploaded bytes. It does not change when they rot, or are uploaded again.
type uploadETags struct{ objectstore.Store }

func (s uploadETags) Stat(ctx context.Context, key string) (objectstore.Object, error) {
	o, err := s.Store.Stat(ctx, key)
	o.ETag = key
	return o, err
}

func TestTieringTakesBackARestoredObjectWithTheSameETag(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newTieredCluster(t, 1)
		for _, p := range slices.Clone(c.ps) {
			c.restartWith(p, uploadETags{c.store})
		}
		c.keepLocal(0)
		c.await(1, 0, c.ps...)
		c.store.SetContent(c.key(0), make([]byte, c.ids[0].Size))
		l := c.leader()
		c.propose(queue.EncodeCommands(queue.RecallSegment{Queue: theQueue, Number: committedSegments(l)[0].Number}))
		await(t, "the loss", 2*shortLossWait+time.Minute, func() bool { return len(committedSegments(l)) == 0 })
		time.Sleep(10 * time.Second)
		c.store.SetContent(c.key(0), c.contents[0])
		c.await(1, 0, c.ps...)
		expectLedger(t, c.leader(), 0, 0)
	})
}

// The recovered state lists no segment, so only a listing shows what the lost replicas had uploaded.
func TestTieringCountsTheOrphansOfAForcedRecovery(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newTieredCluster(t, 0)
		p := c.follower()
		awaitEqual(t, c.ps)
		cutAfter := p.group.raft.LastIndex()
		c.keepLocal(0)
		awaitEqual(t, c.ps)
		lost := streamfile.ID{Group: theGroup, Queue: theQueue, First: 1, Last: 40, Size: 1}
		c.store.SetContent(lost.ObjectKey(theCluster), []byte("x"))
		p = c.forceRecovery(p, cutAfter)
		awaitLeading(t, []*process{p})
		time.Sleep(10 * time.Second)
		if s := p.group.Tiering(); !s.Listed || s.Orphans != 1 {
			t.Errorf("the status is %+v", s)
		}
	})
}
