package meta

import (
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/broker/topology"
)

// Change is like Apply, but does not wait for a commit if clients cannot tell the difference. It answers a command that changes nothing
// under the lease, and announces the deletion of this process's temporary queues (see announcer).
func (m *Meta) Change(ctx context.Context, c topology.Command) (topology.Result, error) {
	doubt, err := m.awaitCertain(ctx, c)
	if err != nil {
		return topology.Result{}, err
	}
	// A command that timed out can still commit. If c is meant to undo that command, c must follow it in the log.
	if !m.mayApplyAbandoned() {
		if deleted, r := m.deletions.begin(ctx, c); len(deleted) > 0 {
			return r, m.announcer.await(ctx, deleted)
		}
		if r, answered, err := m.answerUnchanged(ctx, c); answered {
			return r, err
		}
	}
	if bind, ok := c.(topology.Bind); ok && !bind.Binding.ToExchange {
		return m.bindQueue(ctx, bind)
	}
	r, err := m.Apply(ctx, c)
	if errors.Is(err, topology.ErrPreconditionFailed) && m.doubtAffects(doubt, c) {
		return r, errInDoubt // a concurrent declaration reached a queue limit, which counts the queues in doubt
	}
	return r, err
}

// bindQueue applies a bind. While the bind can commit, this node does not accept an announced deletion of its queue.
func (m *Meta) bindQueue(ctx context.Context, c topology.Bind) (topology.Result, error) {
	q := queueName{c.Binding.VHost, c.Binding.Destination}
	m.deletions.binds.begin(q)
	r, err := m.Apply(ctx, c)
	var abandoned uint64
	if err != nil {
		abandoned = m.proposals.abandoned.Load()
	}
	m.deletions.binds.end(q, abandoned, m.sessionFloor())
	return r, err
}

// answerUnchanged treats a command that succeeds without changing anything as a linearizable read. Refusals are left to the log, because
// the client may know of a change that is not acknowledged yet, which the lease does not cover.
func (m *Meta) answerUnchanged(ctx context.Context, c topology.Command) (r topology.Result, answered bool, err error) {
	now := time.Now()
	leased := m.lease.Covers(now)
	r, answered = m.unchanged(c)
	if answered && !leased {
		bounded, cancel := context.WithTimeout(ctx, m.cfg.ApplyTimeout)
		defer cancel()
		if err := m.lease.Await(bounded, now); err != nil {
			return topology.Result{}, true, err
		}
		r, answered = m.unchanged(c)
	}
	if answered {
		err = m.lease.AwaitVisible(ctx)
	}
	return r, answered, err
}

// unchanged returns the result of c if it succeeds without changing this node's definitions.
func (m *Meta) unchanged(c topology.Command) (r topology.Result, ok bool) {
	m.View(func(t *topology.Topology) {
		if t.ChangesNothing(c) {
			var err error
			r, err = t.Apply(c)
			ok = err == nil
		}
	})
	return r, ok
}

// mayApplyAbandoned reports whether the state machine would still accept a command that this process has stopped waiting for.
func (m *Meta) mayApplyAbandoned() bool {
	number := m.proposals.abandoned.Load()
	return number != 0 && number >= m.sessionFloor()
}

// sessionFloor returns the number below which the state machine refuses this process's commands.
func (m *Meta) sessionFloor() (floor uint64) {
	m.fsm.view(func(s *state) { floor = s.sessions.floor(process{m.cfg.Self.ID, m.cfg.Self.Epoch}) })
	return floor
}
