package amqp10

import (
	"context"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/wire10"
)

// Presettled messages get no outcome, so a client may close their link without knowing that backpressure is still holding them. To avoid
// losing them, the server postpones the client's detach, end or close frame until they are published. It stops waiting after CallTimeout
// without progress. Other links and sessions are unaffected.

// postponed is a detach, end or close frame that waits for blocked presettled messages. Only the reader goroutine uses it.
type postponed struct {
	channel  uint16
	handle   wire10.Optional[uint32] // set for a detach
	links    []*link
	held     int // number of presettled messages held at the last check
	deadline time.Time
	timer    *time.Timer
	finish   func(context.Context)
}

// heldPresettled returns the number of presettled messages that the link has buffered under backpressure.
func (l *link) heldPresettled() int {
	if l.receiver != nil {
		return l.receiver.heldPresettled()
	}
	return 0
}

func (p *publisher) heldPresettled() int { return p.presettled }

// blockedLinks returns the session's links that have presettled messages buffered under backpressure.
func (s *session) blockedLinks() (links []*link) {
	for _, l := range s.links {
		if l.heldPresettled() > 0 {
			links = append(links, l)
		}
	}
	return links
}

// stopUnblockedLinks ends the links that have no blocked presettled messages. The client's end or close frame is postponed for the other
// links, and its consumers must not receive messages in the meantime.
func (s *session) stopUnblockedLinks(ctx context.Context, why ending) {
	s.c.client.Flush()
	for _, l := range s.links {
		if l.heldPresettled() == 0 {
			l.stop(ctx, why)
		}
	}
}

// postpone makes the reader goroutine call p.finish once p.links have published their presettled messages, or when the wait times out.
func (c *conn) postpone(p *postponed) {
	for _, l := range p.links {
		p.held += l.heldPresettled()
		l.s.mu.Lock()
		l.creditWindow = 0
		l.s.mu.Unlock()
	}
	p.deadline, p.timer = time.Now().Add(c.limits.CallTimeout), time.AfterFunc(c.limits.CallTimeout, c.client.Wake)
	c.backlog.postponed = append(c.backlog.postponed, p)
}

// due reports whether p should be handled now, because its messages are published or its wait has timed out. Progress extends the deadline.
// The wait does not time out if wakeExpected is set, because the next wake-up of the reader goroutine may unblock a link.
func (p *postponed) due(now time.Time, timeout time.Duration, wakeExpected bool) bool {
	held := 0
	for _, l := range p.links {
		held += l.heldPresettled()
	}
	if held < p.held {
		p.held, p.deadline = held, now.Add(timeout)
		p.timer.Reset(timeout)
	}
	return held == 0 || (!wakeExpected && !now.Before(p.deadline))
}

// finishPostponed handles, in arrival order, the postponed frames whose wait is over. A session's end frame is never ready before the
// detach frames of its links.
func (c *conn) finishPostponed(ctx context.Context) {
	if len(c.backlog.postponed) == 0 {
		return
	}
	var due []*postponed
	now, wakeExpected := time.Now(), c.client.Woken() || c.backlog.presettledAwaitMemory()
	c.backlog.postponed = slices.DeleteFunc(c.backlog.postponed, func(p *postponed) bool {
		if !p.due(now, c.limits.CallTimeout, wakeExpected) {
			return false
		}
		due = append(due, p)
		return true
	})
	for _, p := range due {
		p.timer.Stop()
		p.finish(ctx)
	}
}

// precedes reports whether p must finish before the given frame is handled. This is the case if the frame reuses the handle or channel
// freed by p.
func (p *postponed) precedes(channel uint16, frame wire10.Performative) bool {
	if channel != p.channel || !p.handle.Set {
		return channel == p.channel
	}
	switch f := frame.(type) {
	case *wire10.Attach:
		return f.Handle == p.handle.Value
	case *wire10.Detach:
		return f.Handle == p.handle.Value
	case *wire10.Transfer:
		return f.Handle == p.handle.Value
	case *wire10.Flow:
		return f.Handle == p.handle
	}
	return false
}

// awaitPostponed blocks the reader goroutine until all matching postponed frames are handled. It returns false if ctx is done first.
func (c *conn) awaitPostponed(ctx context.Context, matches func(*postponed) bool) bool {
	for c.resumeLinks(ctx); slices.ContainsFunc(c.backlog.postponed, matches); {
		if !c.awaitWake(ctx, nil) {
			return false
		}
	}
	return true
}

// publishBeforeClose waits until all sessions have published their presettled messages. It runs after the client's close frame.
func (c *conn) publishBeforeClose(ctx context.Context) {
	var links []*link
	for _, s := range c.sessions {
		links = append(links, s.blockedLinks()...)
	}
	if len(links) == 0 {
		return
	}
	c.postpone(&postponed{links: links, finish: func(context.Context) {}})
	c.busy = true
	why := ending{scope: connectionScope, byClient: true}
	bounded, cancel := c.bound(ctx, why)
	defer cancel()
	for _, s := range c.sessions {
		s.stopUnblockedLinks(bounded, why)
	}
	c.busy = false
	c.awaitPostponed(ctx, func(*postponed) bool { return true })
}
