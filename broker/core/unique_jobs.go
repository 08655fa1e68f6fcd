package core

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/routing"
	"github.com/warrenmq/warren/internal/broker/consume"
)

// In a queue with unique jobs, a message holds its ID until its settlement is committed. Settlements and publishes take separate paths to
// the queue, and acknowledgements are gathered on theirs. A worker that acknowledges a job and publishes it again would therefore see its
// publish confirmed and dropped. To prevent that, a publish waits for the connection's earlier settlements in its target queues.

// jobSettlements tracks a connection's settlements of unique jobs that may be uncommitted. Any goroutine may use it.
type jobSettlements struct {
	used     atomic.Bool // the connection has received a unique job
	timedOut time.Time   // when a publish last timed out; see backlogTime. Only the client's goroutine uses it

	mu      sync.Mutex
	pending map[queue.ID]map[consume.Subscription]uint64 // the value of clock at each subscription's latest settlement
	clock   uint64
	pruneAt uint64 // the value of clock at which committed settlements are removed next
}

// pruneJobsAfter is the least number of settlements between two searches for committed ones. Each get has a subscription of its own, so
// the records of a connection that never publishes would otherwise grow without limit.
const pruneJobsAfter = 256

// note records that sub has just settled messages of queue q.
func (t *jobSettlements) note(q queue.ID, sub consume.Subscription) {
	t.mu.Lock()
	if t.pending == nil {
		t.pending, t.pruneAt = make(map[queue.ID]map[consume.Subscription]uint64), pruneJobsAfter
	}
	if t.pending[q] == nil {
		t.pending[q] = make(map[consume.Subscription]uint64)
	}
	t.clock++
	t.pending[q][sub] = t.clock
	var all []pendingJobs
	if t.clock >= t.pruneAt {
		all = t.all()
		t.pruneAt = t.clock + uint64(max(pruneJobsAfter, len(all)))
	}
	t.mu.Unlock()
	if len(all) < pruneJobsAfter/8 { // asking a subscription ends its gathering, which a few records do not justify
		return
	}
	ended, end := context.WithCancel(context.Background())
	end()
	for _, p := range all {
		if p.sub.Settled(ended) == nil {
			t.forget(p)
		}
	}
}

// pendingJobs is one record of jobSettlements.pending.
type pendingJobs struct {
	queue queue.ID
	sub   consume.Subscription
	at    uint64
}

// appendPending appends the records of one queue. The caller holds mu.
func (t *jobSettlements) appendPending(list []pendingJobs, q queue.ID) []pendingJobs {
	for sub, at := range t.pending[q] {
		list = append(list, pendingJobs{q, sub, at})
	}
	return list
}

// all lists the records of all queues. The caller holds mu.
func (t *jobSettlements) all() (list []pendingJobs) {
	for q := range t.pending {
		list = t.appendPending(list, q)
	}
	return list
}

// forget removes a record whose settlements are committed, unless its subscription has settled again since.
func (t *jobSettlements) forget(p pendingJobs) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if subs := t.pending[p.queue]; subs[p.sub] == p.at {
		if delete(subs, p.sub); len(subs) == 0 {
			delete(t.pending, p.queue)
		}
	}
}

// pendingFor lists the records that a routed message must wait for. The targets of a delayed message are not known yet, so that is all.
func (t *jobSettlements) pendingFor(to *routing.Result) (list []pendingJobs) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(to.Delayed) > 0 {
		return t.all()
	}
	for i := 0; i < len(to.Queues) && len(t.pending) > 0; i++ {
		list = t.appendPending(list, to.Queues[i])
	}
	return list
}

// await waits until the settlements are committed.
func (t *jobSettlements) await(ctx context.Context, list []pendingJobs) error {
	for _, p := range list {
		if err := p.sub.Settled(ctx); err != nil {
			return err
		}
		t.forget(p)
	}
	return nil
}

// jobSubscription reports a subscription's settlements of unique jobs to its connection. Like watchedSubscription, it sits between the
// subscription and the front end in both directions. For a get, it has no Sink.
type jobSubscription struct {
	consume.Subscription
	consume.Sink
	jobs   *jobSettlements
	queue  queue.ID
	unique atomic.Bool
}

func (j *jobSubscription) received(d *leader.Delivery) {
	if d.UniqueJob && !j.unique.Swap(true) {
		j.jobs.used.Store(true)
	}
}

func (j *jobSubscription) Deliver(ds []leader.Delivery) {
	if len(ds) > 0 { // the deliveries of one event come from one pass over the queue
		j.received(&ds[0])
	}
	j.Sink.Deliver(ds)
}

func (j *jobSubscription) Settle(outcome leader.Outcome, ranges []queue.Range) {
	j.Subscription.Settle(outcome, ranges)
	j.settled(outcome)
}

func (j *jobSubscription) Modify(outcome leader.Outcome, seq uint64, m leader.Modification) {
	j.Subscription.Modify(outcome, seq, m)
	j.settled(outcome)
}

// settled also notes a requeue, which removes a message that has reached its delivery limit.
func (j *jobSubscription) settled(outcome leader.Outcome) {
	if j.unique.Load() && outcome != leader.Unseen {
		j.jobs.note(j.queue, j.Subscription)
	}
}

func (j *jobSubscription) unwrap() Subscription { return j.Subscription }

// record does nothing, because a transaction's settlements are applied before its commit returns.
func (*jobSubscription) record(leader.Outcome, []queue.Range) {}

// watchFetchedJob makes the settlement of a unique job from a get count for the connection's later publishes.
func (c *Client) watchFetchedJob(f *Fetched) {
	if f.Delivery.UniqueJob && f.Subscription != nil {
		j := &jobSubscription{Subscription: completeSubscription(f.Subscription), jobs: &c.jobs, queue: f.Queue.ID}
		j.received(&f.Delivery)
		f.Subscription = j
	}
}

// checkSettledJobs delays a publish until the connection's settlements of unique jobs in its target queues are committed. A publish that
// can report a failure waits for at most PublishTimeout.
func (s *Session) checkSettledJobs(ctx context.Context, p *Publication) error {
	c, w := s.c, p.Waiter
	if w != nil && w.waits[settledJobsCheck] != nil {
		return w.waits[settledJobsCheck].err
	}
	c.flushSettlements()
	pending := c.jobs.pendingFor(&p.Route)
	if len(pending) == 0 {
		return nil
	}
	began, bounded := time.Now(), p.Reliable && c.cfg.PublishTimeout >= 0
	deadline := began.Add(c.cfg.PublishTimeout)
	if w == nil {
		if c.requestTime().Sub(c.jobs.timedOut) < backlogTime {
			deadline = began
		}
		c.ackClock.Pause()
		defer c.ackClock.Resume()
	}
	return s.await(ctx, w, settledJobsCheck, func(ctx context.Context) error {
		c.flow.queue.Mark(&began)
		defer c.flow.queue.End()
		if bounded {
			var cancel context.CancelFunc
			ctx, cancel = context.WithDeadline(ctx, deadline)
			defer cancel()
		}
		if err := c.jobs.await(ctx, pending); err != nil {
			if w == nil && deadline.After(began) {
				c.jobs.timedOut = time.Now()
			}
			return unsettledJobsError{unavailable(err)}
		}
		return nil
	})
}

// awaitSettledJobs is checkSettledJobs for a transaction, whose messages may have been routed before the settlements. Any goroutine may
// call it. An error aborts the commit.
func (c *Client) awaitSettledJobs(ctx context.Context, messages []Publication) error {
	if !c.jobs.used.Load() {
		return nil
	}
	if timeout := c.cfg.PublishTimeout; timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	for i := range messages {
		if err := c.jobs.await(ctx, c.jobs.pendingFor(&messages[i].Route)); err != nil {
			return txAborted("timed out waiting for acknowledgements that were sent before it", err)
		}
	}
	return nil
}

// unsettledJobsError matches ErrNoLease, by which front ends know that a publish was not sent and that the session remains usable.
type unsettledJobsError struct{ cause error }

func (e unsettledJobsError) Error() string {
	return "the queue has not committed the connection's earlier acknowledgements, and might drop the message as a duplicate: " + e.cause.Error()
}

func (e unsettledJobsError) Unwrap() []error { return []error{ErrNoLease, e.cause} }
