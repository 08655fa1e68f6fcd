package amqpclient

import (
	"context"
	"fmt"
	"sync"

	"github.com/warrenmq/warren/broker/wire"
)

// Channel is an AMQP channel. Its methods are safe for concurrent use.
type Channel struct {
	conn     *Conn
	id       uint16
	calling  chan struct{} // a lock held during each call, because AMQP allows one call at a time
	done     chan struct{}
	released chan struct{} // closed when the server closes the channel or confirms the client's close

	in incoming // used only by the reader

	mu        sync.Mutex // held while a frame is added to the outbox, so that no frame can be added after channel.close
	err       error
	reply     chan<- reply // receives the server's reply to the current call; nil if no call is waiting
	consumers map[string]*Consumer
	lastTag   int // counter for generated consumer tags
	confirms  confirms
}

type reply struct {
	method  wire.Method
	content Message
}

func newChannel(c *Conn, id uint16) *Channel {
	return &Channel{
		conn: c, id: id, calling: make(chan struct{}, 1), done: make(chan struct{}), released: make(chan struct{}),
		consumers: make(map[string]*Consumer),
	}
}

// Conn returns the channel's connection.
func (ch *Channel) Conn() *Conn { return ch.conn }

// Done is closed when the channel or its connection has ended.
func (ch *Channel) Done() <-chan struct{} { return ch.done }

// Err returns the error that ended the channel, or nil while the channel is open.
func (ch *Channel) Err() error {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	return ch.err
}

// Send buffers an AMQP method that the server does not reply to.
func (ch *Channel) Send(m wire.Method) error {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	return ch.sendLocked(m)
}

func (ch *Channel) sendLocked(m wire.Method) error {
	if ch.err != nil {
		return ch.err
	}
	return ch.conn.out.method(ch.id, m)
}

// Call sends a request and returns the reply, which must have type R. If ctx ends first, the outcome is unknown, so Call closes the
// channel. If the server refuses the request, the server closes the channel and Call returns an *Error.
func Call[R wire.Method](ctx context.Context, ch *Channel, request wire.Method) (R, error) {
	r, err := ch.call(ctx, request)
	m, ok := r.method.(R)
	if err == nil && !ok {
		err = protocolError("%s in reply to %s", r.method.Name(), request.Name())
	}
	return m, err
}

// Do is like Call but discards the reply.
func (ch *Channel) Do(ctx context.Context, request wire.Method) error {
	_, err := ch.call(ctx, request)
	return err
}

func (ch *Channel) call(ctx context.Context, request wire.Method) (r reply, err error) {
	select {
	case ch.calling <- struct{}{}:
		r, err = ch.roundTrip(ctx, request)
	case <-ch.done:
		err = ch.Err()
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	if err != nil {
		ch.startClose(err)
		return reply{}, fmt.Errorf("%s: %w", request.Name(), err)
	}
	return r, nil
}

// roundTrip sends a request and waits for its reply. The caller must hold the ch.calling lock.
func (ch *Channel) roundTrip(ctx context.Context, request wire.Method) (reply, error) {
	replies := make(chan reply, 1)
	ch.mu.Lock()
	ch.reply = replies
	err := ch.sendLocked(request)
	ch.mu.Unlock()
	if err != nil {
		return reply{}, err
	}
	ch.conn.StartFlush()
	// If the wait ends without a reply, keep ch.calling locked. The reply may still arrive, and a later call would take it for its own.
	select {
	case r := <-replies:
		<-ch.calling
		return r, nil
	case <-ch.done:
		if len(replies) > 0 {
			return <-replies, nil
		}
		return reply{}, ch.Err()
	case <-ctx.Done():
		return reply{}, context.Cause(ctx)
	}
}

// Close closes the channel, which requeues its unacknowledged deliveries. A nil result means that the server has
// processed everything sent on the channel. If the channel has already ended, Close returns the cause.
func (ch *Channel) Close(ctx context.Context) error {
	ch.startClose(ErrClosed)
	select {
	case <-ch.released:
	case <-ch.conn.done:
		return ch.conn.Err()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if err := ch.Err(); err != ErrClosed {
		return err
	}
	return nil
}

// startClose sends channel.close and marks the channel as ended without waiting for close-ok. It does nothing on an ended channel.
func (ch *Channel) startClose(reason error) {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	// The error is ignored: sendLocked fails only if the connection is closing or stuck, and the channel ends with the connection.
	_ = ch.sendLocked(&wire.ChannelClose{ReplyCode: wire.ReplySuccess, ReplyText: "OK"})
	ch.endLocked(reason)
	ch.conn.StartFlush()
}

func (ch *Channel) closedByServer(m *wire.ChannelClose) error {
	reason := &Error{Code: m.ReplyCode, Text: m.ReplyText}
	ch.mu.Lock()
	if ch.err == ErrClosed {
		ch.err = reason // Channel.Close is in progress; make it report the server's error instead of success
	}
	ch.endLocked(reason)
	ch.mu.Unlock()
	err := ch.conn.out.method(ch.id, &wire.ChannelCloseOk{})
	ch.conn.StartFlush()
	ch.release()
	if err == ErrClosed {
		return reason // Conn.Close is in progress; make it report the server's channel error instead of success
	}
	return err
}

// release frees the channel number. It runs on the reader goroutine.
func (ch *Channel) release() {
	ch.conn.mu.Lock()
	defer ch.conn.mu.Unlock()
	delete(ch.conn.channels, ch.id)
	close(ch.released)
}

func (ch *Channel) end(err error) {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	ch.endLocked(err)
}

func (ch *Channel) endLocked(err error) {
	if ch.err != nil {
		return
	}
	ch.err = err
	for tag, k := range ch.consumers {
		if !k.noAck {
			k.discard() // drop the unread deliveries, because the server requeues them
		}
		ch.endConsumer(tag, err)
	}
	if ch.confirms.inbox != nil {
		ch.confirms.inbox.end(err)
	}
	close(ch.done)
}
