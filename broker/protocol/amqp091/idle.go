package amqp091

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/protocol/socket"
	"github.com/warrenmq/warren/broker/wire"
)

// nextFrame reads a frame. If the client pauses first, nextFrame releases the reader's large buffers and keeps waiting.
func (c *conn) nextFrame() (wire.Frame, error) {
	c.mayShrink = true
	f, err := c.frames.ReadFrame()
	c.mayShrink = false
	if err != socket.ErrPaused {
		return f, err
	}
	c.releaseReadBuffers()
	c.interrupted = true // The pause counts toward the heartbeat timeout.
	return c.frames.ReadFrame()
}

// awaitMemory waits between two frames until the budget has granted the connection's reservations. It first releases the buffers of
// earlier messages, because the budget does not count them and thousands of publishers may be waiting.
func (c *conn) awaitMemory(ctx context.Context) error {
	if c.client.ShortOfMemory() {
		c.releaseReadBuffers()
	}
	return c.client.AwaitMemory(ctx)
}

func (c *conn) releaseReadBuffers() {
	c.frames.Shrink()
	c.spareBody, c.publication = nil, nil
}

// shrinkDeadline returns when the current read should end so that large buffers can be released. It returns false if there
// are no such buffers, or if the read's own deadline comes first.
func (c *conn) shrinkDeadline(deadline time.Time) (time.Time, bool) {
	if !c.mayShrink || (!c.frames.CanShrink() && c.spareBody == nil) {
		return time.Time{}, false
	}
	at := c.silentSince.Add(socket.ShrinkAfter)
	return at, deadline.IsZero() || at.Before(deadline)
}

// An idle writer may keep the buffers for this much output.
const (
	idleWriteBytes = 2 << 10
	idleWriteItems = 8
)

// shrinkTimer tells the writer when its large buffers have been unused for socket.ShrinkAfter. It runs only while the writer
// has such buffers.
type shrinkTimer struct {
	timer *time.Timer
	due   <-chan time.Time // nil while the timer is not running
	used  bool             // a large buffer was used since the timer was started
}

// noteUse records that the writer needs a large buffer.
func (s *shrinkTimer) noteUse() {
	switch {
	case s.due != nil:
		s.used = true
	case s.timer == nil:
		s.timer = time.NewTimer(socket.ShrinkAfter)
	default:
		s.timer.Reset(socket.ShrinkAfter)
	}
	s.due = s.timer.C
}

// shrink handles the expiry of the shrink timer. It releases the buffers, or restarts the timer if they are still in use.
func (w *writer) shrink() {
	used := w.large.used
	w.large.due, w.large.used = nil, false
	if used {
		w.large.noteUse()
	} else {
		w.trim()
	}
}

// trim releases the writer's buffers, which must be empty.
func (w *writer) trim() {
	w.out.trim(&w.batch)
	w.buf, w.fresh = nil, nil
}
