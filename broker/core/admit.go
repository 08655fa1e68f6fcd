package core

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// publishCheck is a condition that can delay a publish. Session.Route runs the checks in this order. Each one passes, fails, or gives its
// wait to Session.await. The wait runs on the goroutine of the publish's Waiter, or, without one, inline on the client's goroutine:
//
//	                            Inline                                    With a Waiter
//	Flush before a wait         settlements; for a quota, also counts     settlements and counts
//	PublishTimeout, backlog     from the socket read; per connection      from the check; per Waiter
//	Alarm, full storage quota   calls Conn.Blocked                        only the connection's first Waiter logs it
//	Alarm or quota wait         calls Attend, which may stop the session  ends with Abandon
//	FailOnAlarm, FailOnQuota    apply                                     are ignored
//	Delayed queues' alarms      a second wait                             the same wait
//	Quota                       the connection's place in line; one wait  the Waiter's own place; one wait per turn
//	Capacity, memory            Publisher.Publish waits                   checked here
type publishCheck uint8

const (
	leaseCheck publishCheck = iota
	doubtCheck
	settledJobsCheck
	alarmCheck
	capacityCheck
	quotaCheck
	memoryCheck
	numChecks
)

// await runs the wait of a check. If w is nil, it returns the wait's result. Otherwise it starts the wait and returns ErrWouldWait.
//
// Variables that a wait captures may be allocated on entry to their function. The checks that every publish runs therefore build their
// waits in separate functions.
func (s *Session) await(ctx context.Context, w *Waiter, k publishCheck, wait func(context.Context) error) error {
	s.c.flushSettlements() // pending acknowledgements may free the space that the publish needs
	if w == nil {
		return wait(ctx)
	}
	s.c.flushCounts()
	w.start(k, wait)
	return ErrWouldWait
}

// wakeups returns the channel that makes a wait call Attend. Only the client's goroutine may call Attend, so other waits get nil.
func (c *Client) wakeups(inline bool) <-chan struct{} {
	if inline {
		return c.wake
	}
	return nil
}

// afterAttend returns the result of a wait that may have called Attend, which can stop the session.
func (s *Session) afterAttend(err error) error {
	if err == nil && s.stopped.Load() {
		return ErrSessionStopped
	}
	return err
}

// admit runs the checks that follow routing.
func (s *Session) admit(ctx context.Context, p *Publication) error {
	if (s.c.jobs.used.Load() || s.c.b.jobs.used.Load()) && !s.c.mover {
		if err := s.checkSettledJobs(ctx, p); err != nil {
			return err
		}
	}
	w, to, delayed := p.Waiter, p.Route.Queues, p.Route.Delayed
	if w != nil && len(delayed) > 0 {
		to, delayed = slices.Concat(to, delayed), nil
	}
	if err := s.checkAlarms(ctx, w, to, p.FailOnAlarm); err != nil {
		return err
	}
	if err := s.checkAlarms(ctx, w, delayed, p.FailOnAlarm); err != nil {
		return err
	}
	if w != nil {
		if err := w.checkCapacity(ctx, to, p); err != nil || w.failed != nil {
			return err
		}
	}
	if err := s.checkQuotas(ctx, p); err != nil || w == nil {
		return err
	}
	return w.checkMemory(ctx, to, p)
}

// backlogTime is the period after a metadata lease timeout during which further publishes fail without waiting. Those publishes have
// already waited in the socket buffer behind the one that timed out, so they do not each get a full timeout.
const backlogTime = 250 * time.Millisecond

// awaitPublishLease delays a publish until the metadata lease is valid. A reliable publish (one with a confirm or in a transaction) fails
// after PublishTimeout. Any other publish proceeds without the lease if no majority is reachable.
func (s *Session) awaitPublishLease(ctx context.Context, w *Waiter, received time.Time, reliable bool) error {
	await := s.c.cfg.Lease.AwaitUnlessOffline
	if reliable {
		await = s.c.cfg.Lease.Await
	}
	return s.awaitMetadata(ctx, w, leaseCheck, received, reliable, await)
}

// awaitMetadata delays a publish until await returns, and shows the wait as backpressure in the connection's state. With mayFail,
// PublishTimeout limits the wait. A failure is reported as ErrNoLease, because this node cannot confirm that the route is current.
func (s *Session) awaitMetadata(ctx context.Context, w *Waiter, k publishCheck, received time.Time, mayFail bool,
	await func(context.Context, time.Time) error,
) error {
	c, began := s.c, time.Now()
	bounded, backlog, deadline := mayFail && c.cfg.PublishTimeout >= 0, false, began.Add(c.cfg.PublishTimeout)
	switch {
	case w == nil && received.Sub(c.leaseTimedOut) < backlogTime:
		backlog, deadline = true, began
	case w == nil:
		deadline = received.Add(c.cfg.PublishTimeout)
	case w.waits[k] != nil && w.waits[k].err == nil:
		return nil
	case w.waits[k] != nil:
		w.leaseTimedOut = began
		return noLease(w.waits[k].err)
	case mayFail && began.Sub(w.leaseTimedOut) < backlogTime:
		return noLease(context.DeadlineExceeded)
	}
	err := s.await(ctx, w, k, func(ctx context.Context) error {
		c.flow.metadata.Mark(&began)
		defer c.flow.metadata.End()
		if bounded {
			var cancel context.CancelFunc
			ctx, cancel = context.WithDeadline(ctx, deadline)
			defer cancel()
		}
		return await(ctx, received)
	})
	if err == nil || errors.Is(err, ErrWouldWait) {
		return err
	}
	if bounded && !backlog {
		c.leaseTimedOut = time.Now()
	}
	return noLease(err)
}

func noLease(err error) error { return fmt.Errorf("%w: %w", ErrNoLease, unavailable(err)) }

// AwaitStorage waits while a resource alarm blocks the queues. It is for a message that a front end stores without routing it.
func (s *Session) AwaitStorage(ctx context.Context, to ...queue.ID) error {
	return s.checkAlarms(ctx, nil, to, false)
}

// checkAlarms delays a publish while an alarm blocks any of its queues. During an inline wait, the socket is not read and missed heartbeats
// are ignored, but deliveries continue.
func (s *Session) checkAlarms(ctx context.Context, w *Waiter, to []queue.ID, fail bool) error {
	if s.c.cfg.Alarms == nil || len(to) == 0 {
		return nil
	}
	reason, changed, blocked := s.c.cfg.Alarms.Blocked(to)
	if !blocked {
		return nil
	}
	if fail && w == nil {
		return errorf(ResourceError, "publishing is blocked by a resource alarm: %s", reason)
	}
	return s.awaitAlarms(ctx, w, slices.Clone(to), reason, changed)
}

func (s *Session) awaitAlarms(ctx context.Context, w *Waiter, to []queue.ID, reason string, changed <-chan struct{}) error {
	c, inline := s.c, w == nil
	return s.afterAttend(s.await(ctx, w, alarmCheck, func(ctx context.Context) error {
		if inline || c.flow.alarm.CompareAndSwap(nil, &reason) {
			defer c.flow.alarm.Store(nil)
			c.Logger().Info("publisher blocked", "user", c.Info.User, "reason", reason)
			c.cfg.Stats.Blocked.Add(1)
			defer c.cfg.Stats.Blocked.Add(-1)
		}
		if inline {
			c.flow.alarm.Store(&reason)
			c.conn.Blocked(reason)
		}
		for blocked := true; blocked; {
			select {
			case <-changed:
				_, changed, blocked = c.cfg.Alarms.Blocked(to)
			case <-c.wakeups(inline):
				if c.TakeWake() {
					c.Attend(ctx)
				}
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		if inline {
			c.conn.Blocked("")
		}
		return nil
	}))
}

// checkCapacity delays a publish until the Publisher's buffers have space. If the wait fails, it sets w.failed for Publish to report.
func (w *Waiter) checkCapacity(ctx context.Context, to []queue.ID, p *Publication) error {
	c := w.s.c
	if earlier := w.waits[capacityCheck]; earlier != nil {
		w.failed = earlier.err
		return nil
	}
	if c.cfg.Capacity == nil || c.cfg.Capacity.HasCapacity(to, &p.Message) {
		return nil
	}
	queues, size, mayFail := slices.Clone(to), p.Message.PayloadSize(), p.Reliable
	return w.s.await(ctx, w, capacityCheck, func(ctx context.Context) error {
		c.flow.queue.Mark(new(time.Now()))
		defer c.flow.queue.End()
		return c.cfg.Capacity.AwaitCapacity(ctx, queues, size, mayFail)
	})
}

// checkMemory delays a publish until the Waiter holds the message's memory.
//
// A connection without consumers has no acknowledgements to read. It waits in Publish instead, so that its further messages stay in the
// socket and take no memory.
func (w *Waiter) checkMemory(ctx context.Context, to []queue.ID, p *Publication) (err error) {
	c := w.s.c
	if w.memory != nil || c.cfg.Reserver == nil || p.Transactional {
		return nil
	}
	memory := c.cfg.Reserver.NewReservation(to, &p.Message)
	if memory == nil || !c.hasSubscribers() {
		return nil
	}
	if !memory.TryAcquire() {
		// The message has passed these checks. Repeating them after the wait would charge its quotas twice.
		w.waits[capacityCheck], w.waits[quotaCheck] = new(pendingWait), new(pendingWait)
		err = w.s.await(ctx, w, memoryCheck, func(ctx context.Context) error {
			c.flow.memory.Mark(new(time.Now()))
			defer c.flow.memory.End()
			return memory.Acquire(ctx)
		})
	}
	w.memory = memory // set last, because starting a wait releases w.memory
	return err
}

func (c *Client) hasSubscribers() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.subscribers) > 0
}
