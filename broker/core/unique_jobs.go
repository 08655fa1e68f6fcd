package core

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/routing"
	"github.com/warrenmq/warren/internal/broker/consume"
	"github.com/warrenmq/warren/internal/xmaps"
)

// In a queue with unique jobs, a message holds its ID until its settlement is committed. Settlements and publishes take separate paths to
// the queue, and acknowledgements are gathered on theirs. A worker that acknowledges a job and publishes it again would therefore see its
// publish confirmed and dropped. To prevent that, a publish waits for the earlier settlements in its target queues, whichever connection
// of the node has made them. Settlements that arrive after the publish do not delay it, so pipelined publishes share one wait.

// clientJobs is a connection's part of that.
type clientJobs struct {
	used     atomic.Bool // the connection has received a unique job
	timedOut time.Time   // when a publish last timed out; see backlogTime. Only the client's goroutine uses it
}

// jobSettlements tracks a node's settlements of unique jobs that may be uncommitted. Any goroutine may use it.
type jobSettlements struct {
	used atomic.Bool // there has been such a settlement

	mu      sync.RWMutex
	pending map[queue.ID]map[*jobSubscription]settlementSpan
	clock   uint64
	pruneAt uint64 // the value of clock at which committed settlements are removed next
}

// settlementSpan describes the settlements of a subscription that may be uncommitted.
type settlementSpan struct {
	since time.Time // none of them is older
	last  uint64    // the value of clock at the latest one
}

// pruneJobsAfter is the least number of settlements between two searches for committed ones. Each get has a subscription of its own, so
// the records of a queue that gets no publishes would otherwise grow without limit.
const pruneJobsAfter = 256

// note records that sub has just settled messages.
func (t *jobSettlements) note(sub *jobSubscription) {
	t.mu.Lock()
	if t.pending == nil {
		t.pending, t.pruneAt = make(map[queue.ID]map[*jobSubscription]settlementSpan), pruneJobsAfter
		t.used.Store(true)
	}
	subs := t.pending[sub.queue]
	t.clock++
	xmaps.Put(&subs, sub, settlementSpan{cmp.Or(subs[sub].since, time.Now()), t.clock})
	t.pending[sub.queue] = subs
	var all []pendingJobs
	if t.clock >= t.pruneAt {
		all = t.list(slices.Collect(maps.Keys(t.pending)), time.Now())
		t.pruneAt = t.clock + uint64(max(pruneJobsAfter, len(all)))
	}
	t.mu.Unlock()
	if len(all) >= pruneJobsAfter/8 { // a few records do not justify that
		t.hasten(all)
	}
}

// pendingJobs is one record of jobSettlements.pending.
type pendingJobs struct {
	sub  *jobSubscription
	last uint64
}

// list returns the records of some queues that may have a settlement from the given time or earlier. The caller holds mu.
func (t *jobSettlements) list(queues []queue.ID, by time.Time) (list []pendingJobs) {
	for _, q := range queues {
		for sub, span := range t.pending[q] {
			if !span.since.After(by) {
				list = append(list, pendingJobs{sub, span.last})
			}
		}
	}
	return list
}

// pendingFor lists the records that a routed message of c must wait for, given the time by which it was sent. The targets of a delayed
// message are not known yet, so it waits for all settlements of c. It only hastens the others, whose queues may be unrelated and unavailable.
func (t *jobSettlements) pendingFor(c *Client, to *routing.Result, sent time.Time) []pendingJobs {
	t.mu.RLock()
	queues := to.Queues
	if len(to.Delayed) > 0 {
		queues = slices.Collect(maps.Keys(t.pending))
	}
	list := t.list(queues, sent)
	t.mu.RUnlock()
	if len(to.Delayed) == 0 {
		return list
	}
	t.hasten(list)
	return slices.DeleteFunc(list, func(p pendingJobs) bool { return p.sub.client != c && !slices.Contains(to.Queues, p.sub.queue) })
}

// hasten ends the gathering of settlements, and removes the records of those that are committed.
func (t *jobSettlements) hasten(list []pendingJobs) {
	ended, end := context.WithCancel(context.Background())
	end()
	for _, p := range list {
		_ = t.await(ended, p) // an error means that the record is still needed
	}
}

// await waits until the settlements are committed. It removes their records, unless a subscription has settled again since.
func (t *jobSettlements) await(ctx context.Context, list ...pendingJobs) error {
	began := time.Now()
	for _, p := range list {
		if err := p.sub.Settled(ctx); err != nil {
			return err
		}
		t.mu.Lock()
		subs := t.pending[p.sub.queue]
		if span := subs[p.sub]; span.last > p.last {
			subs[p.sub] = settlementSpan{began, span.last}
		} else if delete(subs, p.sub); len(subs) == 0 {
			delete(t.pending, p.sub.queue)
		}
		t.mu.Unlock()
	}
	return nil
}

// jobSubscription reports a subscription's settlements of unique jobs to its node. Like watchedSubscription, it sits between the
// subscription and the front end in both directions. For a get, it has no Sink.
type jobSubscription struct {
	consume.Subscription
	consume.Sink
	client *Client
	queue  queue.ID
	unique atomic.Bool
}

func (j *jobSubscription) received(d *leader.Delivery) {
	if d.UniqueJob && !j.unique.Swap(true) {
		j.client.jobs.used.Store(true)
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
		j.client.b.jobs.note(j)
	}
}

func (j *jobSubscription) unwrap() Subscription { return j.Subscription }

// record does nothing, because a transaction's settlements are applied before its commit returns.
func (*jobSubscription) record(leader.Outcome, []queue.Range) {}

// watchFetchedJob makes the settlement of a unique job from a get count for the node's later publishes.
func (c *Client) watchFetchedJob(f *Fetched) {
	if f.Delivery.UniqueJob && f.Subscription != nil {
		j := &jobSubscription{Subscription: completeSubscription(f.Subscription), client: c, queue: f.Queue.ID}
		j.received(&f.Delivery)
		f.Subscription = j
	}
}

// checkSettledJobs delays a publish until the node's earlier settlements of unique jobs in its target queues are committed. A publish that
// can report a failure waits for at most PublishTimeout.
func (s *Session) checkSettledJobs(ctx context.Context, p *Publication) error {
	c, w := s.c, p.Waiter
	if w != nil && w.waits[settledJobsCheck] != nil {
		return w.waits[settledJobsCheck].err
	}
	sent := c.requestTime()
	if c.jobs.used.Load() { // the connection's own settlements may be recorded only now
		c.flushSettlements()
		sent = time.Now()
	}
	pending := c.b.jobs.pendingFor(c, &p.Route, sent)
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
		if err := c.b.jobs.await(ctx, pending...); err != nil {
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
	if !c.b.jobs.used.Load() {
		return nil
	}
	if timeout := c.cfg.PublishTimeout; timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	began := time.Now()
	for i := range messages {
		if err := c.b.jobs.await(ctx, c.b.jobs.pendingFor(c, &messages[i].Route, began)...); err != nil {
			return txAborted("timed out waiting for acknowledgements that were sent before it", err)
		}
	}
	return nil
}

// unsettledJobsError matches ErrNoLease, by which front ends know that a publish was not sent and that the session remains usable.
type unsettledJobsError struct{ cause error }

func (e unsettledJobsError) Error() string {
	return "the queue has not committed earlier acknowledgements, and might drop the message as a duplicate: " + e.cause.Error()
}

func (e unsettledJobsError) Unwrap() []error { return []error{ErrNoLease, e.cause} }
