package amqp10

import (
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/wire10"
)

// A client that has received the response to its end or close expects everything it sent to have taken effect. So the
// response waits up to CallTimeout for the sessions' publishes and settlements. If they take longer, this node keeps
// trying to commit them.

// lastFramesTimeout is how long a client has to read the last frames when the server ends the connection.
const lastFramesTimeout = 5 * time.Second

// ending says why a link ends.
type ending struct {
	scope     scope
	byClient  bool  // the client sent detach, end or close
	closed    bool  // the client sent a closing detach
	lost      bool  // the socket has failed, so nothing waits for a response
	blameless bool  // the broker closes the connection, and the client is not at fault
	err       error // the cause; nil if the client ended the link
}

// byBroker reports whether the broker ends the link through no fault of the application.
func (why ending) byBroker() bool {
	f, failed := errors.AsType[*failure](why.err)
	return why.blameless || (failed && f.refusal)
}

// bound returns a context that limits the time spent waiting for links to end.
func (c *conn) bound(ctx context.Context, why ending) (context.Context, context.CancelFunc) {
	switch {
	case why.byClient:
		return c.client.CallContext(ctx)
	case why.lost:
		ctx, cancel := context.WithCancel(ctx)
		cancel()
		return ctx, cancel
	}
	return context.WithTimeout(context.WithoutCancel(ctx), core.CatchUpTimeout)
}

// stop ends the session's links and closes its core session.
func (s *session) stop(ctx context.Context, why ending) {
	if s.stopped {
		return
	}
	s.stopped = true
	s.c.client.Flush()
	for _, l := range s.links {
		l.stop(ctx, why)
	}
	if why.blameless || why.byClient {
		s.core.CloseConsumers(leader.Interrupt)
	}
	s.core.Close()
}

// awaitRelease makes the session's end wait until the requeues of a released subscription are committed.
func (s *session) awaitRelease(sub core.Subscription) { s.released = append(s.released, sub) }

// awaitEffects waits for the publishes and settlements of a stopped session. Any goroutine may call it.
func (s *session) awaitEffects(ctx context.Context) {
	s.c.client.AwaitReleased(ctx, s.released)
	_ = s.c.client.AwaitClosed(ctx, s.released, s.core) // AwaitClosed logs a timeout, and AMQP 1.0 cannot report one to the client
}

// end stops the session and sends an end frame. It waits in a separate goroutine, so other sessions are not blocked.
func (s *session) end(ctx context.Context, why ending, reason *wire10.Error) {
	c := s.c
	bounded, cancel := s.boundAfterCommits(ctx, why)
	s.stop(bounded, why)
	finish := func() {
		defer cancel()
		s.awaitEffects(bounded)
		s.mu.Lock()
		defer s.mu.Unlock()
		if ctx.Err() == nil { // skip the end frame if the whole connection is closing
			s.sendFrameLocked(&wire10.End{Error: c.fit(reason)})
		}
		s.ended = true
	}
	if len(s.released) == 0 && !s.core.HasEffectsPending() {
		finish()
		return
	}
	done := make(chan struct{})
	if c.endings == nil {
		c.endings = make(map[uint16]chan struct{})
	}
	c.endings[s.channel] = done
	go func() {
		defer close(done)
		finish()
	}()
}

// awaitEnd waits until the end frame of the channel's previous session has been queued for writing.
func (c *conn) awaitEnd(channel uint16) {
	if done := c.endings[channel]; done != nil {
		<-done
		delete(c.endings, channel)
	}
}

// close ends an open connection. A nil err means that the client sent close. The returned channel is closed when the
// last frame is written.
func (c *conn) close(ctx context.Context, err error) <-chan struct{} {
	f, failed := errors.AsType[*failure](err)
	why := ending{scope: connectionScope, byClient: err == nil, lost: err != nil && !failed, blameless: failed && f.blameless, err: err}
	if err != nil {
		c.cancel(err)
	}
	if err := c.guarded(func() error { c.stopSessions(ctx, why); return nil }); err != nil {
		f, failed = classify(err), true
	}
	c.runClosers()
	c.client.DeleteExclusiveQueues()
	if why.byClient && ctx.Err() != nil { // the wait was cut short, so the close must not look like a success
		f, failed = errors.AsType[*failure](endReason(ctx))
	}
	var last wire10.Close
	switch {
	case why.lost:
		c.client.Logger().Info("connection lost", "user", c.client.Info.User, "error", err)
		return c.writer.Close()
	case failed:
		last.Error = c.fit(f.reason)
		if !f.blameless {
			c.client.Logger().Warn("connection error", "user", c.client.Info.User, "error", f)
		}
	}
	c.nc.MarkGraceful()
	return c.writer.Close(output{frame: wire10.AppendFrame(nil, 0, &last)})
}

func (c *conn) stopSessions(ctx context.Context, why ending) {
	ctx, cancel := c.bound(ctx, why)
	defer cancel()
	for _, p := range c.backlog.postponed {
		p.timer.Stop()
	}
	var stopped []*session
	for _, s := range c.sessions {
		if !s.stopped {
			s.stop(ctx, why)
			stopped = append(stopped, s)
		}
	}
	for channel := range c.endings {
		c.awaitEnd(channel)
	}
	for _, s := range stopped {
		if !why.lost {
			s.awaitEffects(ctx)
		}
	}
}

// onClose registers a function that the reader calls when the connection has ended, before the client is notified.
func (c *conn) onClose(f func()) { c.closers = append(c.closers, f) }

func (c *conn) runClosers() {
	for _, f := range c.closers {
		f()
	}
	c.closers = nil
}

// linger waits until the last frames are written. Once ctx has ended, it waits only lastFramesTimeout for a client
// that does not read.
func (c *conn) linger(ctx context.Context, written <-chan struct{}) {
	defer context.AfterFunc(ctx, func() {
		select {
		case <-written:
		case <-time.After(lastFramesTimeout):
			c.nc.Close()
		}
	})()
	c.nc.DiscardUntil(written)
}
