package amqp10

import (
	"context"
	"errors"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/protocol/socket"
	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/internal/optional"
	"github.com/warrenmq/warren/internal/wait"
)

// conn is one client's connection. It implements core.Conn.
type conn struct {
	// Constant after the handshake.
	server   *Server
	limits   *core.Config
	nc       *listener.Conn
	client   *core.Client
	open     *wire10.Open // the client's open frame
	frameMax uint32       // size limit for outgoing frames
	cancel   context.CancelCauseFunc

	// Used only by the reader.
	input    input
	decoder  wire10.Decoder
	incoming incoming                 // the delivery that is being handled
	scratch  *publishScratch          // nil until the first publish
	endings  map[uint16]chan struct{} // by AMQP channel; each value is closed once the session's end frame is queued
	backlog  backlog
	busy     bool // a frame or a held message is being handled
	closers  []func()

	temporaryTopics map[string]bool // by name

	// Used by any goroutine.
	writer      socket.Writer[output]
	encoder     encoder
	outcomes    atomic.Uint64 // the sum of session.outcomes, including ended sessions
	congested   atomic.Bool   // set while too many bytes are buffered under backpressure; stops the renewal of session windows
	interrupted chan struct{} // lets Interrupt wake the reader goroutine while backpressure blocks it

	mu       sync.Mutex
	sessions map[uint16]*session // changed only by the reader

	postMu sync.Mutex // may be acquired while holding any other lock
	posted []func(context.Context)
}

var (
	_ core.SessionLister    = (*conn)(nil)
	_ optional.SocketCloser = (*conn)(nil)
)

func newConn(s *Server, nc *listener.Conn, received []byte) *conn {
	c := &conn{server: s, limits: s.broker.Config(), nc: nc, frameMax: wire10.MinMaxFrameSize, sessions: make(map[uint16]*session)}
	protocol := "AMQP 1-0"
	if nc.WebSocket {
		protocol = "Web " + protocol
	}
	c.client = s.broker.NewClient(c, core.Info{
		Protocol: protocol, ProtocolLabel: protocolLabel,
		Peer: nc.RemoteAddr(), Local: nc.LocalAddr(), TLS: nc.TLS, ConnectedAt: nc.AcceptedAt,
	})
	c.input = input{
		socket:   socket.Reader{Conn: nc.Conn, Client: c.client, Deadline: nc.LoginDeadline()},
		frameMax: s.cfg.InitialFrameMax, buf: received, end: len(received), shrunk: c.releaseScratch,
	}
	c.encoder.c, c.interrupted = c, make(chan struct{}, 1)
	c.writer.Init(nc.Conn, c.client, &c.encoder, c.client.WriteTimeout(), &s.queues)
	return c
}

func (c *conn) serve(ctx context.Context) {
	ctx, c.cancel = context.WithCancelCause(ctx)
	defer c.cancel(nil)
	defer wait.AfterFunc(ctx, c.Interrupt)() // a late interrupt would close the lingering socket early
	if written := c.run(ctx); written != nil {
		socket.Linger(ctx, c.nc, written)
	}
}

// run serves the connection until the client is removed from the broker. If the connection was opened, the returned channel is closed after
// the last frames are written.
func (c *conn) run(ctx context.Context) (written <-chan struct{}) {
	defer c.client.Close()
	defer c.runClosers()
	var reply *wire10.Open
	if err := c.guarded(func() (err error) { reply, err = c.handshake(ctx); return err }); err != nil {
		_, refused := errors.AsType[refusal](err)
		c.nc.LogFailure(err, refused, "protocol", protocolLabel)
		return nil
	}
	c.nc.LoggedIn()
	info := &c.client.Info
	c.input.frameMax, c.input.socket.Deadline, c.input.socket.IdleTimeout = info.FrameMax, time.Time{}, 2*info.Heartbeat
	ctx = c.client.Start(ctx)
	c.client.Logger().Debug("AMQP 1.0 client connected", "user", info.User, "vhost", info.VHost, "container", info.ContainerID)
	c.writer.Send(output{frame: wire10.AppendFrame(nil, 0, reply)}, 0)
	defer c.writer.SendHeartbeats(time.Duration(c.open.IdleTimeout)*time.Millisecond, output{frame: emptyFrame}, outputBytes)()
	err := c.guarded(func() error { return c.read(ctx) })
	c.nc.BeginClose()
	return c.close(ctx, err)
}

// releaseScratch drops the decoded form of the last message, which can be large and points into the old read buffer.
func (c *conn) releaseScratch() { c.decoder, c.scratch = wire10.Decoder{}, nil }

// gone reports whether the client has disconnected without sending anything after the current frame.
func (c *conn) gone() bool { return c.input.start == c.input.end && c.input.socket.Ahead.Ended(c.nc) }

// guarded runs f and turns a panic into an error, so that a bug ends only one connection.
func (c *conn) guarded(f func() error) (err error) {
	defer func() {
		if r := recover(); r != nil {
			c.client.Logger().Error("connection failed", "panic", r, "stack", string(debug.Stack()))
			err = connectionErrorf(wire10.InternalError, "internal error; see the broker's log")
		}
	}()
	return f()
}

// read handles frames. It returns nil when the client has sent close.
func (c *conn) read(ctx context.Context) error {
	for {
		f, err := c.input.next(ctx)
		closed := false
		if err == nil && ctx.Err() == nil {
			closed, err = c.handle(ctx, f)
		}
		c.releaseLarge()
		if closed {
			c.publishBeforeClose(ctx)
		}
		switch {
		case ctx.Err() != nil:
			return endReason(ctx)
		case err == socket.ErrIdle:
			return connectionErrorf(wire10.ResourceLimitExceeded, "no frame received from the client for %v", c.input.socket.IdleTimeout)
		case err == socket.ErrSlow:
			return connectionErrorf(wire10.FramingError, "a frame is incomplete, and fewer than %d bytes of it have arrived in %v",
				socket.PacketProgress, socket.PacketTimeout)
		case err != nil || closed:
			return err
		}
		c.writer.AwaitRoom(ctx)
		c.awaitBacklog(ctx)
		if err := c.client.AwaitMemory(ctx); err != nil {
			return endReason(ctx)
		}
	}
}

// endReason returns why the connection's context has ended.
func endReason(ctx context.Context) error {
	switch cause := context.Cause(ctx); cause.(type) {
	case *failure, writeError:
		return cause
	}
	return classify(core.ErrShutdown)
}

// handle handles one frame. Its errors end the connection.
func (c *conn) handle(ctx context.Context, f wire10.Frame) (closed bool, err error) {
	switch {
	case f.Type != wire10.FrameAMQP:
		return false, connectionErrorf(wire10.FramingError, "unexpected frame type %d", f.Type)
	case len(f.Body) == 0:
		return false, nil
	case f.Channel > c.client.Info.ChannelMax:
		return false, connectionErrorf(wire10.FramingError, "channel number (%d) exceeds maximum channel number (%d)", f.Channel, c.client.Info.ChannelMax)
	}
	p, payload, err := c.decoder.Decode(f.Body)
	if err != nil {
		return false, atLeast(connectionScope, err)
	}
	if _, closes := p.(*wire10.Close); !closes && len(c.backlog.postponed) > 0 &&
		!c.awaitPostponed(ctx, func(earlier *postponed) bool { return earlier.precedes(f.Channel, p) }) {
		return false, nil
	}
	c.busy = true
	defer func() { c.busy = false }()
	switch p := p.(type) {
	case *wire10.Transfer, *wire10.Disposition, *wire10.Flow, *wire10.Attach, *wire10.Detach, *wire10.End:
		s := c.sessions[f.Channel]
		if s == nil {
			return false, connectionErrorf(wire10.IllegalState, "channel %d has no session", f.Channel)
		}
		if err := s.handle(ctx, p, payload, len(f.Body)); err != nil {
			s.fail(ctx, err)
		}
		return false, nil
	case *wire10.Begin:
		return false, c.begin(ctx, f.Channel, p)
	case *wire10.Close:
		if p.Error != nil {
			c.client.Logger().Info("client closed the connection with an error", "error", p.Error)
		}
		return true, nil
	}
	return false, connectionErrorf(wire10.IllegalState, "unexpected performative 0x%02x on an open connection", p.Code())
}

// abort closes the connection with an error. Any goroutine may call it. Only the first call has an effect.
func (c *conn) abort(err error) { c.cancel(atLeast(connectionScope, err)) }

// post schedules f on the reader goroutine. If the connection ends first, f does not run. Any goroutine may call post.
func (c *conn) post(f func(context.Context)) {
	c.postMu.Lock()
	c.posted = append(c.posted, f)
	c.postMu.Unlock()
	c.client.Wake()
}

// Attend runs the functions scheduled by post. If permissions have changed, it also reauthorizes the links.
func (c *conn) Attend(ctx context.Context, permissionsChanged bool) {
	c.postMu.Lock()
	posted := c.posted
	c.posted = nil
	c.postMu.Unlock()
	for _, f := range posted {
		f(ctx)
	}
	if permissionsChanged {
		c.recheckLinks(ctx)
	}
	if !c.busy {
		c.resumeLinks(ctx)
	}
}

// recheckLinks ends the links for which the client no longer has permission.
func (c *conn) recheckLinks(ctx context.Context) {
	c.client.CheckConsumers(ctx)
	for _, s := range c.sessions {
		for _, l := range s.links {
			if r := l.endpoint(); r != nil && !l.detached {
				if err := r.recheck(ctx); err != nil {
					l.fail(ctx, err)
				}
			}
		}
	}
}

// Blocked does nothing. In AMQP 1.0, the server signals an alarm by withholding link credit.
func (c *conn) Blocked(string) {}

// Flush does nothing, because package core batches the settlements.
func (c *conn) Flush() {}

func (c *conn) Interrupt() {
	c.input.socket.Interrupt()
	wait.Signal(c.interrupted)
}

func (c *conn) Disconnect(reason *core.Error) { c.abort(reason) }
func (c *conn) Status() core.Status           { return c.writer.Status() }

// CloseSocket implements optional.SocketCloser.
func (c *conn) CloseSocket() { c.nc.Close() }
