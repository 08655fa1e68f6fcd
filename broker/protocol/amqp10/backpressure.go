package amqp10

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/wire10"
)

// A congested queue, an alarm or a quota can block a published message. The link then buffers ("holds") that message and all later
// messages, and receives no more credit. The server keeps reading, so that the connection's other links keep working. Link credit counts
// messages and not bytes, so two per-connection thresholds bound the held bytes. Above the first, the server stops renewing session
// windows. Above the second, it stops reading.

// heldOverhead is the approximate memory used by a message that is buffered under backpressure, excluding its payload.
const heldOverhead = 128

// backlog tracks the messages that a connection holds under backpressure. Only the reader goroutine uses it.
type backlog struct {
	bytes     int64
	woken     []*publisher // links that may be able to resume publishing
	postponed []*postponed
	reserving []*publisher // links whose oldest held message waits for publishing memory
}

// trackReservation updates b.reserving. Call it after the link's Waiter has routed a message or has been closed.
func (b *backlog) trackReservation(p *publisher, waits bool) {
	b.reserving = slices.DeleteFunc(b.reserving, func(other *publisher) bool { return other == p })
	if waits {
		b.reserving = append(b.reserving, p)
	}
}

// presettledAwaitMemory reports whether a wait for publishing memory delays a presettled message. The client will not resend that message,
// so its link must stay open. Unlike an alarm, this wait always ends without help from a client or an operator.
func (b *backlog) presettledAwaitMemory() bool {
	return slices.ContainsFunc(b.reserving, func(p *publisher) bool { return p.presettled > 0 })
}

// nodeBacklog counts the bytes that all of the node's connections buffer under backpressure. It is safe for concurrent use.
type nodeBacklog struct {
	bytes atomic.Int64
	// relief is closed when the byte count drops to the limit. It is nil until a reader waits on it.
	relief atomic.Pointer[chan struct{}]
}

func (b *nodeBacklog) add(bytes int64, limit uint64) {
	if uint64(b.bytes.Add(bytes)) <= limit && b.relief.Load() != nil {
		if relief := b.relief.Swap(nil); relief != nil {
			close(*relief)
		}
	}
}

// exceeds reports whether the node's held bytes exceed limit. If so, the returned channel is closed when the caller should check again.
func (b *nodeBacklog) exceeds(limit uint64) (relief <-chan struct{}, exceeded bool) {
	for uint64(b.bytes.Load()) > limit {
		if current := b.relief.Load(); current != nil && uint64(b.bytes.Load()) > limit {
			return *current, true
		}
		b.relief.CompareAndSwap(nil, new(make(chan struct{})))
	}
	return nil, false
}

// hold buffers a message that backpressure has blocked, until publisher.resume can publish it.
func (p *publisher) hold(d *incoming) {
	kept := *d
	if !d.owned {
		kept.payload, kept.tag = bytes.Clone(d.payload), bytes.Clone(d.tag)
	}
	p.held = append(p.held, kept)
	if len(p.held) == 1 {
		p.link.setPaused(true)
	}
	p.link.s.countHeld(d.state, 1)
	if d.settled {
		p.presettled++
	}
	p.link.s.c.addHeld(int64(len(kept.payload) + heldOverhead))
}

// dropFirst removes the oldest message from the link's backpressure buffer.
func (p *publisher) dropFirst() {
	p.link.s.c.addHeld(-int64(len(p.held[0].payload) + heldOverhead))
	p.link.s.countHeld(p.held[0].state, -1)
	if p.held[0].settled {
		p.presettled--
	}
	p.held[0] = incoming{}
	p.held = p.held[1:]
	if len(p.held) == 0 {
		p.held = nil
		p.link.setPaused(false)
	}
}

func (l *link) setPaused(paused bool) {
	l.s.mu.Lock()
	defer l.s.mu.Unlock()
	l.paused = paused
	l.grantLocked()
}

// wake schedules another attempt to route the oldest held message. Any goroutine may call it.
func (p *publisher) wake() {
	c := p.link.s.c
	c.post(func(context.Context) { c.backlog.woken = append(c.backlog.woken, p) })
}

// resume publishes the messages buffered under backpressure, in order, until one is blocked again.
func (p *publisher) resume(ctx context.Context) error {
	for len(p.held) > 0 {
		err := p.attempt(ctx, &p.held[0])
		if errors.Is(err, core.ErrWouldWait) {
			return nil
		}
		p.dropFirst()
		if err != nil {
			return err
		}
	}
	return nil
}

// resumeLinks retries the links whose backpressure may have ended, and handles the frames that were waiting for those links. It must not
// run inside a frame handler, because the handler may be blocked partway through routing another message.
func (c *conn) resumeLinks(ctx context.Context) {
	c.busy = true
	for again := true; again; again = len(c.backlog.woken) > 0 {
		for len(c.backlog.woken) > 0 {
			p := c.backlog.woken[0]
			c.backlog.woken = slices.Delete(c.backlog.woken, 0, 1)
			if err := p.resume(ctx); err != nil {
				p.link.fail(ctx, err)
			}
		}
		c.finishPostponed(ctx)
	}
	c.busy = false
}

// close drops the messages buffered under backpressure. The client gets the "released" outcome for the unsettled ones.
func (p *publisher) close(context.Context, ending) {
	if p.waiter == nil {
		return
	}
	p.waiter.Close()
	p.link.s.c.backlog.trackReservation(p, false)
	p.unwatchQueue()
	if p.presettled > 0 {
		p.link.s.c.client.Logger().Warn("presettled messages dropped: their link ended while it was blocked", "link", p.link.name, "messages", p.presettled)
		p.link.s.c.client.CountRefusedPublish(&core.Error{Kind: core.ResourceError, Text: "the link ended while it was blocked"}, p.presettled)
	}
	for ; len(p.held) > 0; p.dropFirst() {
		p.link.finish(p.held[0].id, p.held[0].settled, wire10.Released{})
	}
}

// addHeld adjusts the count of bytes buffered under backpressure. While that count is too high, session windows are not renewed.
func (c *conn) addHeld(bytes int64) {
	c.backlog.bytes += bytes
	c.client.AddBlocked(bytes)
	c.server.held.add(bytes, c.limits.AssemblyTotal)
	congested := uint64(c.backlog.bytes) > c.limits.AssemblyBytes/8
	if c.congested.Swap(congested) && !congested {
		for _, s := range c.sessions {
			s.mu.Lock()
			s.renewWindowLocked()
			s.mu.Unlock()
		}
	}
}

// renewWindowLocked renews the session's window once half of the window is used. It runs on the reader goroutine.
func (s *session) renewWindowLocked() {
	if s.incomingWindow <= incomingWindow/2 && !s.c.congested.Load() && !s.stopped {
		s.sendSessionFlowLocked()
	}
}

// awaitBacklog blocks the reader goroutine while the messages buffered under backpressure exceed the connection's byte limit. While the
// node-wide limit is exceeded, it blocks if the connection has any such message. It also blocks while a presettled message waits for
// memory, because reading the end of the connection would drop that message.
func (c *conn) awaitBacklog(ctx context.Context) {
	c.resumeLinks(ctx)
	if c.backlog.bytes == 0 {
		return
	}
	resume := confirm.WaitOf(ctx).PauseTimeouts()
	defer resume()
	for c.backlog.bytes > 0 {
		relief, exceeded := c.server.held.exceeds(c.limits.AssemblyTotal)
		mayRead := !exceeded && uint64(c.backlog.bytes) <= c.limits.AssemblyBytes && !c.backlog.presettledAwaitMemory()
		if mayRead || !c.awaitWake(ctx, relief) {
			return
		}
	}
}

// awaitWake blocks the reader goroutine until it is woken or the relief channel is closed. It returns false if ctx is done.
func (c *conn) awaitWake(ctx context.Context, relief <-chan struct{}) bool {
	c.client.Flush()
	select {
	case <-c.interrupted:
		if c.client.TakeWake() {
			c.client.Attend(ctx)
		}
	case <-relief:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
