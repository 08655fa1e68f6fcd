package meta

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/wait"
	pb "github.com/warrenmq/warren/proto"
)

// definitionStore changes the definitions: virtual hosts, exchanges, queues, bindings, policies and parameters.
type definitionStore struct {
	cfg        *Config
	log        *slog.Logger
	local      *localState
	announcer  *announcer
	commits    *barriers // barriers that commit the announced deletions
	deletions  *deletions
	doubts     *doubts
	lease      *Lease
	proposer   *proposer
	visibility *visibility
}

// Apply executes a topology command and waits until the outcome is visible on every node (see AwaitVisible). If the command is rejected,
// Apply returns an error from package topology. After ErrUnavailable or ErrNoQuorum, the command may or may not take effect.
func (ds *definitionStore) Apply(ctx context.Context, c topology.Command) (topology.Result, error) {
	result, index, err := ds.Propose(ctx, c)
	return result, cmp.Or(ds.visibility.AwaitVisible(ctx, index), err)
}

// Propose is like Apply, but waits only for this node to apply the command. It also returns the log index.
func (ds *definitionStore) Propose(ctx context.Context, c topology.Command) (topology.Result, uint64, error) {
	if err := ds.cfg.guard().CheckDefinition(c); err != nil {
		return topology.Result{}, 0, err
	}
	ds.visibility.prepare(ctx)
	out := ds.proposer.propose(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_Topology{Topology: topology.EncodeCommand(ds.cfg.Limits.Attach(c))}})
	return out.result, out.index, out.err
}

// Change is like Apply, but does not wait for a commit if clients cannot tell the difference. It answers a command that changes nothing
// under the lease, and announces the deletion of this process's temporary queues (see announcer).
func (ds *definitionStore) Change(ctx context.Context, c topology.Command) (topology.Result, error) {
	doubt, err := ds.doubts.awaitCertain(ctx, c)
	if err != nil {
		return topology.Result{}, err
	}
	// A command that timed out can still commit. If c is meant to undo that command, c must follow it in the log.
	if !ds.proposer.mayApplyAbandoned() {
		if deleted, r := ds.deletions.begin(ctx, c); len(deleted) > 0 {
			return r, ds.announcer.await(ctx, deleted)
		}
		if r, answered, err := ds.answerUnchanged(ctx, c); answered {
			return r, err
		}
	}
	if bind, ok := c.(topology.Bind); ok && !bind.Binding.ToExchange {
		return ds.bindQueue(ctx, bind)
	}
	r, err := ds.Apply(ctx, c)
	if errors.Is(err, topology.ErrPreconditionFailed) && ds.doubts.doubtAffects(doubt, c) {
		return r, errInDoubt // a concurrent declaration reached a queue limit, which counts the queues in doubt
	}
	return r, err
}

// bindQueue applies a bind. While the bind can commit, this node does not accept an announced deletion of its queue.
func (ds *definitionStore) bindQueue(ctx context.Context, c topology.Bind) (topology.Result, error) {
	q := queueName{c.Binding.VHost, c.Binding.Destination}
	ds.deletions.binds.begin(q)
	r, err := ds.Apply(ctx, c)
	var abandoned uint64
	if err != nil {
		abandoned = ds.proposer.proposals.abandoned.Load()
	}
	ds.deletions.binds.end(q, abandoned, ds.proposer.sessionFloor())
	return r, err
}

// answerUnchanged treats a command that succeeds without changing anything as a linearizable read. Refusals are left to the log, because
// the client may know of a change that is not acknowledged yet, which the lease does not cover.
func (ds *definitionStore) answerUnchanged(ctx context.Context, c topology.Command) (r topology.Result, answered bool, err error) {
	now := time.Now()
	leased := ds.lease.Covers(now)
	r, answered = ds.unchanged(c)
	if answered && !leased {
		bounded, cancel := context.WithTimeout(ctx, ds.cfg.ApplyTimeout)
		defer cancel()
		if err := ds.lease.Await(bounded, now); err != nil {
			return topology.Result{}, true, err
		}
		r, answered = ds.unchanged(c)
	}
	if answered {
		err = ds.lease.AwaitVisible(ctx)
	}
	return r, answered, err
}

// unchanged returns the result of c if it succeeds without changing this node's definitions.
func (ds *definitionStore) unchanged(c topology.Command) (r topology.Result, ok bool) {
	ds.local.View(func(t *topology.Topology) {
		if t.ChangesNothing(c) {
			var err error
			r, err = t.Apply(c)
			ok = err == nil
		}
	})
	return r, ok
}

// SetImported records the digest of the definitions imported at startup, so that no other node imports them again.
func (ds *definitionStore) SetImported(ctx context.Context, digest string) error {
	return ds.proposer.change(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_Imported{Imported: digest}})
}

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
			wait.On(ctx, ds.deletions.added)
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
