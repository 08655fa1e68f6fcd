package meta

import (
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/broker/topology"
)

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

// mayApplyAbandoned reports whether the state machine would still accept a command that this process has stopped waiting for.
func (pr *proposer) mayApplyAbandoned() bool {
	number := pr.proposals.abandoned.Load()
	return number != 0 && number >= pr.sessionFloor()
}

// sessionFloor returns the number below which the state machine refuses this process's commands.
func (pr *proposer) sessionFloor() (floor uint64) {
	pr.fsm.view(func(s *state) { floor = s.sessions.floor(process{pr.cfg.Self.ID, pr.cfg.Self.Epoch}) })
	return floor
}
