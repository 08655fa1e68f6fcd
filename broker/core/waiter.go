package core

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/quota"
)

// ErrWouldWait is returned by Route if Publication.Waiter is set and the message cannot be published yet.
var ErrWouldWait = errors.New("the message cannot be published yet")

// Capacity lets a caller check or wait for space in the Publisher's buffers, so that the publish itself does not block.
type Capacity interface {
	HasCapacity(to []queue.ID, m *queue.Message) bool
	// AwaitCapacity waits in line until a message of this size fits. With mayFail, it can time out like a publish.
	AwaitCapacity(ctx context.Context, to []queue.ID, size int, mayFail bool) error
}

// Waiter lets an ordered flow of messages, such as an AMQP 1.0 link, wait without blocking its connection. It handles waits caused by the
// metadata lease, an alarm, a full publish buffer, a quota or the memory budget. It runs a goroutine only while waiting.
//
// After ErrWouldWait, the front end holds that message and all later messages. When woken, the front end routes the same message again. It
// must first rebuild the Publication, because Route modifies it. Once Route succeeds, the message must be published immediately, even if
// the publish buffer is full again. The buffer can therefore exceed its limit by one message per Waiter.
type Waiter struct {
	s     *Session
	wake  func()
	quota quota.Publisher // the handle for quota checks; if a check must wait, a goroutine takes over the handle and a new one replaces it

	// The current message's waits for the metadata lease, buffer space and quotas. Each happens at most once, to prevent starvation.
	lease, capacity, admission *pendingWait
	doubt                      *pendingWait // the wait for queues in doubt, which repeats if the route changes
	latest                     *pendingWait
	alarm                      bool      // the latest wait is for a resource alarm
	leaseTimedOut              time.Time // when a publish last timed out waiting for the metadata lease
	failed                     error     // error to report for the most recently routed message

	memory confirm.Reservation // the current message's memory, kept from Route until Publish; nil if there is none
}

// pendingWait is a background goroutine that waits on behalf of a Waiter.
type pendingWait struct {
	cancel context.CancelFunc
	done   chan struct{}
	err    error // set before done is closed
}

func (w *pendingWait) running() bool {
	if w == nil {
		return false
	}
	select {
	case <-w.done:
		return false
	default:
		return true
	}
}

// NewWaiter returns a Waiter that calls wake when the front end should retry Route. The callback must not block. It may run on any
// goroutine, even after Close.
func (s *Session) NewWaiter(wake func()) *Waiter {
	c := s.c
	w := &Waiter{s: s, wake: wake, quota: c.cfg.Quotas.Publisher(c.Info.VHost, c.Info.User)}
	s.waiters = append(s.waiters, w)
	return w
}

// Close abandons the waiting message. Session.Close also closes the Waiter.
func (w *Waiter) Close() {
	w.Abandon()
	w.s.waiters = without(w.s.waiters, w)
}

// Abandon ends the waits of the current message and releases its memory. Call it if the message will not be routed again.
func (w *Waiter) Abandon() {
	w.releaseMemory()
	w.reset()
}

// Alarm reports whether the last ErrWouldWait was caused by a resource alarm.
func (w *Waiter) Alarm() bool { return w.alarm }

// reset ends the waits of the current message.
func (w *Waiter) reset() {
	if w.latest != nil {
		w.latest.cancel()
	}
	w.lease, w.capacity, w.admission, w.doubt, w.latest, w.alarm = nil, nil, nil, nil, nil, false
}

// route routes p without blocking. It returns ErrWouldWait if the message has to wait, or if its previous wait is still running.
func (w *Waiter) route(ctx context.Context, p *Publication) error {
	if w.latest.running() {
		return ErrWouldWait
	}
	w.failed = nil
	err := w.s.route(ctx, p)
	if errors.Is(err, ErrWouldWait) {
		return err
	}
	if err != nil {
		w.releaseMemory()
	}
	w.reset()
	return err
}

// start runs await on a new goroutine. When await returns, that goroutine wakes the front end.
func (w *Waiter) start(await func(context.Context) error) *pendingWait {
	w.s.c.Flush()     // send pending acknowledgements, which may free the needed space
	w.releaseMemory() // other publishers may need the memory during this wait
	ctx, cancel := context.WithCancel(context.Background())
	t := &pendingWait{cancel: cancel, done: make(chan struct{})}
	w.latest, w.alarm = t, false
	go func() {
		defer cancel()
		t.err = await(ctx)
		close(t.done)
		if ctx.Err() == nil {
			w.wake()
		}
	}()
	return t
}

// awaitLease is the nonblocking form of Client.awaitPublishLease.
func (w *Waiter) awaitLease(received time.Time, reliable bool) error {
	return w.awaitMetadata(&w.lease, received, reliable, w.s.c.publishLease(reliable))
}

// awaitMetadata is the nonblocking form of Client.awaitMetadata. It stores the wait in slot.
func (w *Waiter) awaitMetadata(slot **pendingWait, received time.Time, mayFail bool, await metadataWait) error {
	c, now := w.s.c, time.Now()
	switch {
	case *slot != nil && (*slot).err != nil:
		w.leaseTimedOut = now
		return unavailable((*slot).err)
	case *slot != nil:
		return nil
	case mayFail && now.Sub(w.leaseTimedOut) < backlogTime:
		return unavailable(context.DeadlineExceeded)
	}
	*slot = w.start(func(ctx context.Context) error {
		c.flow.metadata.Mark(&now)
		defer c.flow.metadata.End()
		if mayFail && c.cfg.PublishTimeout >= 0 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, c.cfg.PublishTimeout)
			defer cancel()
		}
		return await(ctx, received)
	})
	return ErrWouldWait
}

// admit checks alarms, publish capacity, quotas and memory without blocking.
func (w *Waiter) admit(p *Publication) error {
	to := p.Route.Queues
	if len(p.Route.Delayed) > 0 {
		to = slices.Concat(to, p.Route.Delayed)
	}
	if !w.checkAlarms(to) || !w.checkCapacity(to, p) {
		return ErrWouldWait
	}
	if w.failed != nil {
		return nil
	}
	if w.quota.Limited() && !w.s.c.quotas.checking {
		if !w.checkQuotas(len(to), p) {
			return ErrWouldWait
		}
		if w.quota.UserStorageLimited() {
			w.s.c.setOwner(&p.Message)
		}
	}
	ready := w.checkMemory(to, p)
	if !ready {
		return ErrWouldWait
	}
	return nil
}

func (w *Waiter) checkAlarms(to []queue.ID) bool {
	c := w.s.c
	if c.cfg.Alarms == nil || len(to) == 0 {
		return true
	}
	reason, changed, blocked := c.cfg.Alarms.Blocked(to)
	if blocked {
		w.awaitAlarms(slices.Clone(to), reason, changed)
	}
	return !blocked
}

func (w *Waiter) awaitAlarms(to []queue.ID, reason string, changed <-chan struct{}) {
	c := w.s.c
	w.start(func(ctx context.Context) error {
		if c.flow.alarm.CompareAndSwap(nil, &reason) { // if several links of a connection are blocked, only the first logs and counts the alarm
			defer c.flow.alarm.Store(nil)
			c.Logger().Info("publisher blocked", "user", c.Info.User, "reason", reason)
			c.cfg.Stats.Blocked.Add(1)
			defer c.cfg.Stats.Blocked.Add(-1)
		}
		for blocked := true; blocked; {
			select {
			case <-changed:
				_, changed, blocked = c.cfg.Alarms.Blocked(to)
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		return nil
	})
	w.alarm = true
}

func (w *Waiter) checkCapacity(to []queue.ID, p *Publication) bool {
	c := w.s.c
	if w.capacity != nil {
		w.failed = w.capacity.err
		return true
	}
	if c.cfg.Capacity == nil || c.cfg.Capacity.HasCapacity(to, &p.Message) {
		return true
	}
	queues, size, mayFail := slices.Clone(to), p.Message.PayloadSize(), p.Reliable
	w.capacity = w.start(func(ctx context.Context) error {
		c.flow.queue.Mark(new(time.Now()))
		defer c.flow.queue.End()
		return c.cfg.Capacity.AwaitCapacity(ctx, queues, size, mayFail)
	})
	return false
}

// checkQuotas reports whether the quotas admit the message. If not, it starts a goroutine that waits in line for the quota. The
// connection's goroutine must not hold that place in line. It may be busy when its turn comes, which would stall other publishers. It could
// also deadlock by lining up behind itself for another publish.
func (w *Waiter) checkQuotas(queues int, p *Publication) bool {
	if w.admission != nil {
		return true
	}
	c, size := w.s.c, len(p.Message.Body)
	first := w.quota.Admit(size, queues)
	if first.Cause == nil {
		return true
	}
	inLine := w.quota
	w.quota = c.cfg.Quotas.Publisher(c.Info.VHost, c.Info.User)
	w.admission = w.start(func(ctx context.Context) error {
		defer inLine.Cancel()
		for turn := first; turn.Cause != nil; turn = inLine.Admit(size, queues) {
			if err := c.awaitTurn(ctx, turn); err != nil {
				return err
			}
		}
		return nil
	})
	return false
}

// awaitTurn blocks until the Waiter should retry its quota check. Any goroutine may call it.
func (c *Client) awaitTurn(ctx context.Context, turn quota.Wait) error {
	f, began := &c.flow.quota, time.Now()
	f.last.Store(turn.Cause)
	if !turn.Cause.Full {
		f.throttled.Begin(&began)
		defer f.throttled.End()
	} else if f.full.CompareAndSwap(nil, turn.Cause) {
		defer f.full.Store(nil)
		c.b.quotaBlocks.Log(c.Logger(), "publisher blocked", "user", c.Info.User, "reason", turn.Cause.Reason)
	}
	var retry <-chan time.Time
	if turn.Retry > 0 {
		retry = time.After(turn.Retry)
	}
	select {
	case <-turn.Ready:
	case <-retry:
	case <-ctx.Done():
	}
	return ctx.Err()
}
