package core

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/quota"
	"github.com/warrenmq/warren/broker/stats"
)

// ErrQuota means that a publish has reached a quota and is not allowed to wait any longer.
var ErrQuota = errors.New("quota reached")

// quotaPatience is how long a publish with FailOnQuota waits for a quota before it fails.
const quotaPatience = time.Second

// clientQuotas is a client's state for the quotas of its user and virtual host. Only the client's goroutine uses it.
type clientQuotas struct {
	quota.Publisher
	checking   bool             // true during Session.Check
	owner      queue.Owner      // tags messages with their user for the storage quota; 0 until first needed
	extensions queue.Extensions // reusable buffer in which setOwner builds a message's extensions
}

// quotaFlow exposes a publisher's quota waits to other goroutines.
type quotaFlow struct {
	full      atomic.Pointer[quota.Cause] // the full storage quota that blocks the publisher, or nil
	throttled confirm.Wait                // tracks quota waits, except those for a full storage quota
	last      atomic.Pointer[quota.Cause] // cause of the latest wait
}

// throttleCause returns the cause of the latest quota wait. Call it only after there has been a wait.
func (f *quotaFlow) throttleCause() stats.WaitCause {
	if f.last.Load().Storage {
		return stats.WaitStorageQuota
	}
	return stats.WaitRateQuota
}

// Check is like Route, but charges no quotas. Use it for a message that will be routed again, so that the message is charged only once.
func (s *Session) Check(ctx context.Context, p *Publication) error {
	s.c.quotas.checking = true
	defer func() { s.c.quotas.checking = false }()
	return s.Route(ctx, p)
}

// checkQuotas delays a routed message until the quotas admit it. If the user has a storage quota, checkQuotas also tags the message so that
// its size counts against that quota.
func (s *Session) checkQuotas(ctx context.Context, p *Publication) error {
	c, w, q := s.c, p.Waiter, &s.c.quotas.Publisher
	if w != nil {
		q = &w.quota
	}
	if !q.Limited() || c.quotas.checking {
		return nil
	}
	if w == nil || w.waits[quotaCheck] == nil {
		queues := len(p.Route.Queues) + len(p.Route.Delayed)
		if turn := q.Admit(len(p.Message.Body), queues); turn.Cause != nil {
			if err := s.awaitQuotas(ctx, p, queues, turn); err != nil {
				return err
			}
		}
	}
	if q.UserStorageLimited() {
		c.setOwner(&p.Message)
	}
	return nil
}

// setOwner makes m count against the stored bytes of the client's user.
func (c *Client) setOwner(m *queue.Message) {
	q := &c.quotas
	if q.owner == 0 {
		q.owner = queue.OwnerOf(c.Info.User)
	}
	q.extensions = append(q.extensions[:0], m.Extensions...).AppendOwner(q.owner)
	m.Extensions = q.extensions
}

// awaitQuotas waits in line until the quotas admit the message. If a storage quota is full, an inline wait sends the client a "blocked"
// notification. The "unblocked" notification follows only when all quotas have admitted the message.
func (s *Session) awaitQuotas(ctx context.Context, p *Publication, queues int, turn quota.Wait) error {
	c, w, f, began := s.c, p.Waiter, &s.c.flow.quota, time.Now()
	size, inline, place := len(p.Message.Body), w == nil, &c.quotas.Publisher
	failAlways, failIfFull := inline && p.FailOnAlarm, inline && p.FailOnQuota
	var giveUp <-chan time.Time
	if failIfFull {
		giveUp = time.After(quotaPatience)
	}
	if !inline {
		// The wait's goroutine takes over the place in line. The connection's goroutine may be busy when its turn comes, which would
		// stall other publishers. It could also deadlock by lining up behind itself for another publish.
		place, w.quota = new(w.quota), c.cfg.Quotas.Publisher(c.Info.VHost, c.Info.User)
	}
	return s.afterAttend(s.await(ctx, w, quotaCheck, func(ctx context.Context) (err error) {
		defer func() {
			if err != nil || !inline {
				place.Cancel()
			}
		}()
		if inline {
			c.flushCounts()
			f.last.Store(turn.Cause)
			f.throttled.Mark(&began)
			defer f.throttled.End()
			defer f.full.Store(nil)
		}
		for ; turn.Cause != nil; turn = place.Admit(size, queues) {
			if failAlways || (failIfFull && turn.Cause.Full) {
				return quotaError(turn.Cause)
			}
			if err := c.awaitTurn(ctx, inline, turn, giveUp); err != nil {
				return err
			}
		}
		if inline && f.full.Load() != nil {
			c.conn.Blocked("")
		}
		return nil
	}))
}

// awaitTurn blocks until the quotas should be checked again, and shows the cause in the connection's state.
func (c *Client) awaitTurn(ctx context.Context, inline bool, turn quota.Wait, giveUp <-chan time.Time) error {
	f, cause := &c.flow.quota, turn.Cause
	f.last.Store(cause)
	switch {
	case inline && cause.Full && f.full.Swap(cause) == nil:
		f.throttled.End()
		c.b.quotaBlocks.Log(c.Logger(), "publisher blocked", "user", c.Info.User, "reason", cause.Reason)
		c.conn.Blocked(cause.Reason)
	case !inline && cause.Full && f.full.CompareAndSwap(nil, cause):
		defer f.full.Store(nil)
		c.b.quotaBlocks.Log(c.Logger(), "publisher blocked", "user", c.Info.User, "reason", cause.Reason)
	case !inline && !cause.Full:
		f.throttled.Mark(new(time.Now()))
		defer f.throttled.End()
	}
	var retry <-chan time.Time
	if turn.Retry > 0 {
		retry = time.After(turn.Retry)
	}
	select {
	case <-turn.Ready:
	case <-retry:
	case <-giveUp:
		return quotaError(cause)
	case <-c.wakeups(inline):
		if c.TakeWake() {
			c.Attend(ctx)
		}
		return nil
	case <-ctx.Done():
	}
	return ctx.Err()
}

func quotaError(cause *quota.Cause) error {
	return &Error{Kind: ResourceError, Text: "message not published: " + cause.Reason + "; try again later", Cause: ErrQuota}
}
