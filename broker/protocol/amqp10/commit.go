package amqp10

import (
	"context"
	"slices"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/internal/wait"
)

// commitQueue runs a session's commits one at a time in the background. Only the reader goroutine uses it.
//
// A request to declare a transaction also waits for the running commit. Qpid JMS declares its next transaction right after sending a
// commit. If that commit then failed and detached the coordinator link, the new transaction would be rolled back while the client kept
// using it.
//
// A commit whose messages are held by backpressure does not block other requests, so that other transactions can still acknowledge messages
// during an alarm.
type commitQueue struct {
	waiting []coordinatorRequest // bounded by the coordinators' link credit
	running *core.BackgroundCommit
	current coordinatorRequest // the request being committed
	delayed []*publisher       // links that hold a message until the running commit ends
	overdue bool               // set after a wait for the running commit times out; later waits are skipped
}

// delays reports whether the published message d must wait. A nontransactional message must not overtake the running commit of its
// session, or of a transaction that its session has joined.
func (q *commitQueue) delays(p *publisher, d *incoming) bool {
	for _, tx := range p.link.s.transactions.joined {
		if other := &tx.owner().commits; other.current.commit == tx {
			q = other
		}
	}
	if q.running == nil {
		return false
	}
	_, transactional := d.state.(wire10.TransactionalState)
	if !transactional && !slices.Contains(q.delayed, p) {
		q.delayed = append(q.delayed, p)
	}
	return !transactional
}

// countHeld adjusts the number of a transaction's messages that are buffered under backpressure. The change is 1 when a link buffers a
// message and -1 when the message leaves the buffer.
func (s *session) countHeld(state wire10.DeliveryState, change int) {
	if tx := s.transactions.of(state); tx != nil {
		tx.held += change
		if tx.discharged && !tx.awaitsHeld() {
			s.c.post(tx.owner().serveRequests)
		}
	}
}

// awaitsHeld reports whether the transaction is waiting only for messages that backpressure is holding.
func (tx *transaction) awaitsHeld() bool { return tx.held > 0 && tx.held == tx.missing }

func (s *session) enqueueRequest(ctx context.Context, r coordinatorRequest) {
	s.commits.waiting = append(s.commits.waiting, r)
	s.serveRequests(ctx)
}

// serveRequests handles the waiting declare and commit requests. It stops once it has started a commit, because only one runs at a time.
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
			q.current, q.running = r, r.commit.startCommit(ctx, func() { s.c.post(s.pollCommit) })
		}
	}
}

// pollCommit checks whether the running commit has finished and, if so, sends the response.
func (s *session) pollCommit(ctx context.Context) {
	if s.commits.running == nil {
		return
	}
	if wait.Closed(s.commits.running.Done()) {
		r, err := s.endCommit()
		r.respond(ctx, wire10.Accepted{}, err)
		s.serveRequests(ctx)
	}
}

// endCommit finishes the running commit, wakes the links that were waiting for it, and returns the commit's request and result.
func (s *session) endCommit() (coordinatorRequest, error) {
	q := &s.commits
	r, err := q.current, q.current.commit.finishCommit(q.running)
	for _, p := range q.delayed {
		p.wake()
	}
	*q = commitQueue{waiting: q.waiting}
	return r, err
}

// awaitCommits waits for the requested commits of all transactions that the session has declared or joined. It must run before any of the
// session's links ends. Otherwise closing a consumer would requeue the messages acknowledged in those commits.
func (s *session) awaitCommits(ctx context.Context) {
	s.awaitCommitQueue(ctx)
	for _, tx := range slices.Clone(s.transactions.joined) { // a finished commit changes the list
		if tx.discharged {
			tx.owner().awaitCommitQueue(ctx)
		}
	}
}

// awaitCommitQueue waits until the session runs no commit.
func (s *session) awaitCommitQueue(ctx context.Context) {
	q := &s.commits
	for s.pollCommit(ctx); q.running != nil && !q.overdue; s.pollCommit(ctx) {
		if !wait.On(ctx, q.running.Done()) {
			q.overdue = true
		}
	}
}

// boundAfterCommits waits for the session's commits, and then returns a context that limits the time for ending links. The two steps have
// separate timeouts, so a slow commit still leaves time to release consumers and delete temporary queues.
func (s *session) boundAfterCommits(ctx context.Context, why ending) (context.Context, context.CancelFunc) {
	if s.commits.running != nil || len(s.transactions.joined) > 0 {
		waiting, cancel := s.c.bound(ctx, why)
		defer cancel()
		s.awaitCommits(waiting)
	}
	return s.c.bound(ctx, why)
}

// dropRequests discards the requests of a detached coordinator. A running commit continues, but no response is sent.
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
