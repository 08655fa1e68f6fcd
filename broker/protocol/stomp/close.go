package stomp

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/protocol/stomp/frame"
)

// lastFramesTimeout is how long a client has to read its ERROR when the server ends the connection.
const lastFramesTimeout = 5 * time.Second

// refuse ends a connection that has not logged in. first is nil if no frame has arrived.
func (c *conn) refuse(ctx context.Context, first *frame.Frame, err error) {
	if ctx.Err() != nil {
		err = endReason(ctx)
	}
	e, speak := err.(*protocolError)
	if first != nil {
		e, speak = responseTo(first, err), true
	}
	if !speak { // the socket has failed
		c.nc.LogFailure(err, false)
		return
	}
	c.nc.LogFailure(e, first != nil && ctx.Err() == nil, "protocol", protocolLabel)
	// Send ERROR immediately, but keep the connection counted against the per-address limit to slow password guessing.
	if errors.Is(err, errLoginRefused) {
		defer c.nc.BeginPenalty()()
		defer core.Sleep(ctx, c.server.broker.Config().LoginPenalty)
	}
	if err = c.nc.SetWriteDeadline(time.Now().Add(lastFramesTimeout)); err == nil {
		_, err = c.nc.Write(e.append(nil, c.version))
	}
	if err != nil {
		c.nc.LogFailure(err, false)
	}
}

// disconnect handles DISCONNECT. The receipt guarantees that all earlier messages and acknowledgements are committed, and
// that the connection's queue names can be reused.
func (c *conn) disconnect(ctx context.Context, f *frame.Frame) error {
	c.client.Flush()
	if err := c.receipts.await(ctx, 0); err != nil {
		return err
	}
	c.encoder.closing.Store(true)
	// Close these consumers first. Shutdown would delete their auto-delete queues one at a time, which is too slow for many.
	for _, list := range c.subscriptions {
		for _, s := range list {
			if s.randomQueue && s.consumer.Queue.AutoDelete {
				s.consumer.Close(leader.Fail)
			}
		}
	}
	if err := c.session.Shutdown(ctx, leader.Fail); err != nil {
		e := errorf("Not committed", "Earlier messages or acknowledgements are not committed yet, because a queue is unavailable. They may or may not take effect.\n")
		e.cause = err
		return e
	}
	if ctx.Err() != nil { // ctx is canceled if a SEND that requested no receipt was refused
		return ctx.Err()
	}
	c.client.DeleteExclusiveQueues()
	c.sendReceipt(f)
	return errDisconnected
}

// close ends the session of a logged-in client. Receipts for earlier frames are sent before the ERROR. The returned channel
// is closed when the last frame has been written.
func (c *conn) close(reason error) <-chan struct{} {
	e, _ := reason.(*protocolError)
	c.encoder.closing.Store(true)
	if e != nil && e.blameless {
		c.session.CloseConsumers(leader.Interrupt)
	}
	c.session.Close()
	if e != nil || reason == io.EOF { // EOF may be a half-close, so the client may still read its receipts
		if refusal := c.receipts.drain(c.server.broker.Config().CallTimeout); refusal != nil {
			e = refusal
		}
	}
	switch {
	case e != nil:
		c.client.Logger().Info("STOMP connection closed with ERROR", "user", c.client.Info.User, "error", e)
		c.nc.MarkGraceful()
		return c.writer.Close(output{encoded: e.append(nil, c.version)})
	case reason == errDisconnected:
		c.nc.MarkGraceful()
	default:
		c.client.Logger().Info("STOMP connection lost", "user", c.client.Info.User, "error", reason)
	}
	return c.writer.Close()
}

// linger waits until the last frames are written. Once ctx has ended, it waits
// only lastFramesTimeout for a client that does not read.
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
