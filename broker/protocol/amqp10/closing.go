package amqp10

import (
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/protocol/socket"
	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/internal/xmaps"
)

// Once the server responds to an end or close frame, the client expects all its operations to have taken effect. The server therefore
// delays the response by up to CallTimeout while the sessions' publishes and settlements commit. After the timeout, it responds anyway, and
// this node keeps trying to commit them.

// ending says why a link ends.
type ending struct {
	scope     scope
	byClient  bool  // the client sent detach, end or close
	closed    bool  // the client sent a detach frame with the closed flag
	lost      bool  // the socket failed, so the client is not waiting for a response
	blameless bool  // the broker closes the connection, and the client is not at fault
	err       error // the cause; nil if the client ended the link
}

// byBroker reports whether the broker ended the link and the application is not at fault.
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
	s.transactions.leave(why.err != nil)
	if why.blameless || why.byClient {
		s.core.CloseConsumers(leader.Interrupt)
	}
	s.core.Close()
}

// awaitRelease records a released subscription. The session's end frame is delayed until the subscription's requeues are committed.
func (s *session) awaitRelease(sub core.Subscription) { s.released = append(s.released, sub) }

// awaitEffects waits for a stopped session's publishes and settlements to commit. Any goroutine may call it.
func (s *session) awaitEffects(ctx context.Context) {
	s.c.client.AwaitReleased(ctx, s.released)
	_ = s.c.client.AwaitClosed(ctx, s.released, s.core) // ignore a timeout: AwaitClosed logs it, and AMQP 1.0 has no way to report it to the client
}

// end stops the session and sends an end frame. A separate goroutine waits for pending operations, so other sessions are not blocked.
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
	xmaps.Put(&c.endings, s.channel, done)
	go func() {
		defer close(done)
		finish()
	}()
}

// awaitEnd waits until the previous session on the channel has queued its end frame for writing.
func (c *conn) awaitEnd(channel uint16) {
	if done := c.endings[channel]; done != nil {
		<-done
		delete(c.endings, channel)
	}
}

// closeResponseTimeout is how long a client has to respond to the server's close frame and close the socket. It is shorter than RabbitMQ's
// 30 s, so that a client that reconnects only when its socket is closed soon moves to another node.
const closeResponseTimeout = 2 * time.Second

// close ends an open connection. A nil err means that the client sent a close frame. The returned channel is closed after the last frame is
// written.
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
	if why.byClient && ctx.Err() != nil { // the wait for the client's operations to commit was interrupted, so the close frame must report an error
		f, failed = errors.AsType[*failure](endReason(ctx))
	}
	var last wire10.Close
	switch {
	case why.lost:
		c.client.Logger().Info("connection lost", "user", c.client.Info.User, "error", err)
		return c.writer.Close()
	case failed:
		last.Error = c.fit(f.reason)
		c.countRefusal(f)
		if !f.blameless {
			c.client.Logger().Warn("connection error", "user", c.client.Info.User, "error", f)
		}
	}
	c.nc.MarkGraceful()
	if why.byClient {
		c.nc.LetClientCloseFirst(socket.ClientCloseTimeout)
	} else {
		c.nc.LetClientCloseFirst(closeResponseTimeout)
	}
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

// onClose registers f to run when the connection ends. The reader goroutine calls f before notifying the client.
func (c *conn) onClose(f func()) { c.closers = append(c.closers, f) }

func (c *conn) runClosers() {
	for _, f := range c.closers {
		f()
	}
	c.closers = nil
}
