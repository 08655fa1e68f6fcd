package stomp

import (
	"cmp"
	"context"
	"errors"
	"io"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/protocol/socket"
	"github.com/warrenmq/warren/broker/protocol/stomp/frame"
	"github.com/warrenmq/warren/internal/wait"
)

// refuse ends a connection before login. Its frame argument is nil if the client has not sent a frame.
func (c *conn) refuse(ctx context.Context, first *frame.Frame, err error) {
	if ctx.Err() != nil {
		err = endReason(ctx)
	}
	c.setCloseStatus(err)
	if malformed, ok := errors.AsType[*frame.Error](err); ok {
		err = malformed.WithoutInput()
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
	// To slow down password guessing, keep a refused connection open for LoginPenalty, so that it still counts toward the per-address
	// limit. The sleep is deferred so that the client gets its ERROR immediately.
	if errors.Is(err, errLoginRefused) {
		defer c.nc.BeginPenalty()()
		defer wait.Sleep(ctx, c.server.broker.Config().LoginPenalty)
	}
	if err = c.nc.SetWriteDeadline(time.Now().Add(socket.LastFramesTimeout)); err == nil {
		_, err = c.nc.Write(e.append(nil, c.version))
	}
	if err != nil {
		c.nc.LogFailure(err, false)
	}
}

// setCloseStatus reports a frame that cannot be parsed in a WebSocket's close frame, as RabbitMQ does.
func (c *conn) setCloseStatus(err error) {
	if _, malformed := errors.AsType[*frame.Error](err); malformed {
		c.nc.SetCloseStatus(listener.CloseInvalidPayload)
	}
}

// disconnect handles DISCONNECT. The RECEIPT is sent only after all earlier messages and acknowledgements are committed. By then, the
// connection's queue names are also free for reuse.
func (c *conn) disconnect(ctx context.Context, f *frame.Frame) error {
	c.client.Flush()
	if err := c.receipts.await(ctx, 0); err != nil {
		return err
	}
	c.encoder.closing.Store(true)
	// Close the consumers of randomly named auto-delete queues first. If they were still open, Shutdown would wait for the deletion of each
	// queue in turn, which is too slow with many queues.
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
	if ctx.Err() != nil { // detects a refused SEND that requested no receipt: the refusal cancels ctx, but receipts.await does not see it
		return ctx.Err()
	}
	c.client.DeleteExclusiveQueues()
	if _, ok := f.Header("receipt"); ok && c.rejectedWithoutReceipt {
		return errorf("Not committed", "An earlier SEND, ACK or NACK was rejected with an ERROR. All others are committed.\n")
	}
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
		timeout := c.server.broker.Config().CallTimeout
		if c.server.broker.Paused() {
			timeout = core.CatchUpTimeout
		}
		e = cmp.Or(c.receipts.drain(timeout), e)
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
