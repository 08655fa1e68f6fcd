package meta

import (
	"context"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/wait"
	pb "github.com/warrenmq/warren/proto"
)

const (
	// deletionDelay is how long the node that deleted a queue waits for another command to carry the deletion into the log.
	deletionDelay = 20 * time.Millisecond
	// deletionOverdue is the age at which any node commits a deletion, because the node that announced it may have failed.
	deletionOverdue = time.Second
)

// AwaitDeletions commits the announced deletions, so that a following View does not list their queues. Listings must work without a
// majority, so it gives up when all the deletions are overdue.
func (ds *definitionStore) AwaitDeletions(ctx context.Context) {
	pending := ds.deletions.list()
	if len(pending) == 0 {
		return
	}
	newest := slices.MaxFunc(pending, func(a, b *deletion) int { return a.since.Compare(b.since) })
	ctx, cancel := context.WithDeadline(ctx, newest.since.Add(deletionOverdue))
	defer cancel()
	if ctx.Err() == nil {
		ds.tryCommitDeletions(ctx)
	}
}

// commitDeletions returns when this node has applied the deletions that were announced to it before the call.
func (pr *proposer) commitDeletions(ctx context.Context) error {
	// Any command carries the deletions. This one does nothing else, because no connection has an empty ID.
	return pr.propose(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_Topology{Topology: topology.EncodeCommand(topology.DeleteOwned{})}}).err
}

func (ds *definitionStore) tryCommitDeletions(ctx context.Context) {
	if err := ds.commits.await(ctx); err != nil {
		ds.log.Debug("failed to commit the deletion of temporary queues; will retry", "error", err)
	}
}

// commitDueDeletions commits the deletions that no other command has carried in time, until ctx ends.
func (ds *definitionStore) commitDueDeletions(ctx context.Context) {
	for ctx.Err() == nil {
		pending := ds.deletions.list()
		if len(pending) == 0 {
			select {
			case <-ds.deletions.added:
			case <-ctx.Done():
			}
			continue
		}
		pause := deletionDelay // a deletion that is added meanwhile is not due any earlier
		if left := time.Until(slices.MinFunc(pending, func(a, b *deletion) int { return a.due().Compare(b.due()) }).due()); left > 0 {
			pause = min(pause, left)
		} else {
			ds.tryCommitDeletions(ctx)
		}
		wait.Sleep(ctx, pause)
	}
}

func (d *deletion) due() time.Time {
	if d.own && !d.carried.Load() {
		return d.since.Add(deletionDelay)
	}
	return d.since.Add(deletionOverdue)
}
