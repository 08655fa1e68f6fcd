package amqp10

import (
	"context"
	"slices"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/wire10"
)

// commitQueue runs a session's commits one at a time, without blocking the reader. Only the reader uses it.
//
// Declaring a transaction also waits for the running commit, whose failure may detach the coordinator link. Qpid JMS declares right after
// each commit, and would keep using the new transaction despite that detach. A commit whose messages are held by backpressure does not
// block other requests, so other transactions can acknowledge messages during an alarm.
type commitQueue struct {
	waiting []coordinatorRequest // bounded by the coordinators' link credit
	running *core.BackgroundCommit
	current coordinatorRequest // the request being committed
	delayed []*publisher       // links that hold a message until the running commit ends
	overdue bool               // waiting for the running commit has timed out once, so do not wait for it again
}

// delays reports whether a message must wait, because it would overtake the running commit.
func (q *commitQueue) delays(p *publisher, d *incoming) bool {
	if q.running == nil {
		return false
	}
	_, transactional := d.state.(wire10.TransactionalState)
	if !transactional && !slices.Contains(q.delayed, p) {
		q.delayed = append(q.delayed, p)
	}
	return !transactional
}

// countHeld is called with 1 when a link begins to hold a delivery, and with -1 when it stops.
func (s *session) countHeld(state wire10.DeliveryState, change int) {
	if tx := s.transactions.of(state); tx != nil {
		tx.held += change
		if tx.discharged && !tx.awaitsHeld() {
			s.c.post(s.serveRequests)
		}
	}
}

// awaitsHeld reports whether the transaction is waiting only for messages that backpressure is holding.
func (tx *transaction) awaitsHeld() bool { return tx.held > 0 && tx.held == tx.missing }

func (s *session) enqueueRequest(ctx context.Context, r coordinatorRequest) {
	s.commits.waiting = append(s.commits.waiting, r)
	s.serveRequests(ctx)
}

// serveRequests handles the waiting requests until a commit is running.
func (s *session) serveRequests(ctx context.Context) {
	for q := &s.commits; q.running == nil; {
		i := slices.IndexFunc(q.waiting, func(r coordinatorRequest) bool { return r.commit == nil || !r.commit.awaitsHeld() })
		if i < 0 {
			return
		}
		r := q.waiting[i]
		q.waiting = slices.Delete(q.waiting, i, i+1)
		if r.commit == nil {
			outcome, err := r.declare()
			r.respond(ctx, outcome, err)
		} else if err := r.commit.prepareCommit(); err != nil {
			r.respond(ctx, nil, err)
		} else {
			q.current, q.running = r, r.commit.work.StartCommit(ctx, func() { s.c.post(s.pollCommit) })
		}
	}
}

// pollCommit responds to the running commit if it has ended.
func (s *session) pollCommit(ctx context.Context) {
	if s.commits.running == nil {
		return
	}
	select {
	case <-s.commits.running.Done():
		r, err := s.endCommit()
		r.respond(ctx, wire10.Accepted{}, err)
		s.serveRequests(ctx)
	default:
	}
}

// endCommit returns the request of the running commit and its result.
func (s *session) endCommit() (coordinatorRequest, error) {
	q := &s.commits
	r, err := q.current, q.current.commit.finishCommit(q.running)
	for _, p := range q.delayed {
		p.wake()
	}
	*q = commitQueue{waiting: q.waiting}
	return r, err
}

// awaitCommits waits for all requested commits before one of the session's links ends. Otherwise, closing a consumer would
// requeue messages that those commits acknowledge.
func (s *session) awaitCommits(ctx context.Context) {
	q := &s.commits
	for s.pollCommit(ctx); q.running != nil && !q.overdue; s.pollCommit(ctx) {
		select {
		case <-q.running.Done():
		case <-ctx.Done():
			q.overdue = true
		}
	}
}

// boundAfterCommits calls awaitCommits, and then returns the context for ending links. The wait has its own time
// limit, so that a slow commit leaves time to release consumers and delete temporary queues.
func (s *session) boundAfterCommits(ctx context.Context, why ending) (context.Context, context.CancelFunc) {
	if s.commits.running != nil {
		waiting, cancel := s.c.bound(ctx, why)
		defer cancel()
		s.awaitCommits(waiting)
	}
	return s.c.bound(ctx, why)
}

// dropRequests forgets the requests of a coordinator that has ended. Its running commit continues without a response.
func (s *session) dropRequests(co coordinator) {
	q := &s.commits
	q.waiting = slices.DeleteFunc(q.waiting, func(r coordinatorRequest) bool { return r.coordinator == co })
	if q.current.coordinator != co {
		return
	}
	if _, err := s.endCommit(); err != nil {
		s.c.client.Logger().Warn("coordinator link ended during a commit", "link", co.l.name, "error", err)
	}
	s.c.post(s.serveRequests)
}
