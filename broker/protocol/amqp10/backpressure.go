package amqp10

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/wire10"
)

// When a message must wait for a queue, an alarm or a quota, its link buffers ("holds") it and all later messages, and gets no more credit.
// The server keeps reading the connection. Credit limits only the message count, so a connection's held bytes have two thresholds: above
// the first, the server stops renewing session windows, and above the second, it stops reading.

// heldOverhead is the approximate memory of a held message beside its payload.
const heldOverhead = 128

// backlog is the state of a connection's held messages. Only the reader uses it.
type backlog struct {
	bytes     int64
	woken     []*publisher // links that may be able to resume publishing
	postponed []*postponed
}

// nodeBacklog counts the bytes that the links of all connections hold. Any goroutine may use it.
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

// exceeds reports whether the node holds too many bytes. If so, relief is closed when that may have changed.
func (b *nodeBacklog) exceeds(limit uint64) (relief <-chan struct{}, exceeded bool) {
	for uint64(b.bytes.Load()) > limit {
		if current := b.relief.Load(); current != nil && uint64(b.bytes.Load()) > limit {
			return *current, true
		}
		b.relief.CompareAndSwap(nil, new(make(chan struct{})))
	}
	return nil, false
}

// hold keeps a delivery until resume publishes it.
func (p *publisher) hold(d *incoming) {
	kept := *d
	kept.payload, kept.tag = bytes.Clone(d.payload), bytes.Clone(d.tag)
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

// dropFirst forgets the oldest held delivery.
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

// wake is called on any goroutine when the oldest held message should be routed again.
func (p *publisher) wake() {
	c := p.link.s.c
	c.post(func(context.Context) { c.backlog.woken = append(c.backlog.woken, p) })
}

// resume publishes held messages until one must wait.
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

// resumeLinks resumes the woken links and the frames waiting for them. It must not run while a frame is being handled,
// because the handler may be blocked in the middle of routing another message.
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

// close drops the held messages. Unsettled ones are released.
func (p *publisher) close(context.Context, ending) {
	if p.waiter == nil {
		return
	}
	p.waiter.Close()
	p.unwatchQueue()
	if p.presettled > 0 {
		p.link.s.c.client.Logger().Warn("presettled messages dropped: their link ended while it was blocked", "link", p.link.name, "messages", p.presettled)
	}
	for ; len(p.held) > 0; p.dropFirst() {
		p.link.finish(p.held[0].id, p.held[0].settled, wire10.Released{})
	}
}

// addHeld counts held bytes, and stops or resumes the renewal of the session windows.
func (c *conn) addHeld(bytes int64) {
	c.backlog.bytes += bytes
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

// renewWindowLocked renews the session's window when half of it is used. It runs on the reader.
func (s *session) renewWindowLocked() {
	if s.incomingWindow <= incomingWindow/2 && !s.c.congested.Load() && !s.stopped {
		s.sendSessionFlowLocked()
	}
}

// awaitBacklog blocks the reader while this connection's held messages exceed the per-connection byte limit. While the node-wide limit is
// exceeded, holding any message at all blocks the reader.
func (c *conn) awaitBacklog(ctx context.Context) {
	for c.resumeLinks(ctx); c.backlog.bytes > 0; {
		relief, exceeded := c.server.held.exceeds(c.limits.AssemblyTotal)
		if (!exceeded && uint64(c.backlog.bytes) <= c.limits.AssemblyBytes) || !c.awaitWake(ctx, relief) {
			return
		}
	}
}

// awaitWake waits until the reader is woken or relief is closed, without reading. It reports false if ctx has ended.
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
