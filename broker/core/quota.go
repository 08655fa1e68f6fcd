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

// awaitQuotas delays a routed message until the quotas admit it. The socket is not read during the wait. If the user has a storage quota,
// awaitQuotas also tags the message so that its size counts against that quota.
func (s *Session) awaitQuotas(ctx context.Context, p *Publication) error {
	q, m := &s.c.quotas, &p.Message
	if !q.Limited() || q.checking {
		return nil
	}
	queues := len(p.Route.Queues) + len(p.Route.Delayed)
	if w := q.Admit(len(m.Body), queues); w.Cause != nil {
		if err := s.c.waitForQuotas(ctx, p, queues, w); err != nil {
			q.Cancel()
			return err
		}
		if s.stopped.Load() {
			return ErrSessionStopped
		}
	}
	if q.UserStorageLimited() {
		s.c.setOwner(m)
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

// waitForQuotas waits until the quotas admit the message. If a storage quota is full, the client gets a "blocked" notification. The
// "unblocked" notification follows only when all quotas have admitted the message.
func (c *Client) waitForQuotas(ctx context.Context, p *Publication, queues int, w quota.Wait) error {
	f, began := &c.flow.quota, time.Now()
	var giveUp <-chan time.Time
	if p.FailOnQuota {
		giveUp = time.After(quotaPatience)
	}
	c.Flush() // send pending acknowledgements, which may free space under the quota
	f.last.Store(w.Cause)
	f.throttled.Begin(&began)
	defer f.throttled.End()
	defer f.full.Store(nil)
	for ; w.Cause != nil; w = c.quotas.Admit(len(p.Message.Body), queues) {
		if p.FailOnAlarm || (p.FailOnQuota && w.Cause.Full) {
			return quotaError(w.Cause)
		}
		f.last.Store(w.Cause)
		if w.Cause.Full && f.full.Swap(w.Cause) == nil {
			f.throttled.End()
			c.b.quotaBlocks.Log(c.Logger(), "publisher blocked", "user", c.Info.User, "reason", w.Cause.Reason)
			c.conn.Blocked(w.Cause.Reason)
		}
		var retry <-chan time.Time
		if w.Retry > 0 {
			retry = time.After(w.Retry)
		}
		select {
		case <-w.Ready:
		case <-retry:
		case <-giveUp:
			return quotaError(w.Cause)
		case <-c.wake:
			if c.TakeWake() {
				c.Attend(ctx)
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if f.full.Load() != nil {
		c.conn.Blocked("")
	}
	return nil
}

func quotaError(cause *quota.Cause) error {
	return &Error{Kind: ResourceError, Text: "message not published: " + cause.Reason + "; try again later", Cause: ErrQuota}
}
