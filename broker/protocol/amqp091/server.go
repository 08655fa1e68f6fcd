package amqp091

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/wait"
)

// Server serves AMQP 0-9-1 clients.
type Server struct {
	broker *core.Broker
	cfg    Config

	// AMQP10 serves clients that send an AMQP 1.0 header. It receives all bytes read so far, including the header. If AMQP10 is nil, these
	// clients are refused. Set it before the first call to Serve.
	AMQP10 func(ctx context.Context, socket *listener.Conn, received []byte)
}

// New returns a Server for a broker.
func New(broker *core.Broker, cfg Config) (*Server, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("AMQP 0-9-1: %w", err)
	}
	return &Server{broker: broker, cfg: cfg.withDefaults()}, nil
}

// Serve is a listener.Handler that serves one connection until it closes. When ctx is done, the client is notified of the
// shutdown and has Config.ShutdownTimeout to respond.
func (s *Server) Serve(ctx context.Context, socket *listener.Conn) {
	if received := s.serve(ctx, socket); received != nil {
		s.AMQP10(ctx, socket, received)
	}
}

// serve runs one connection. If Server.AMQP10 must take over, serve returns the bytes read so far. Otherwise it returns nil.
func (s *Server) serve(ctx context.Context, socket *listener.Conn) (received []byte) {
	c := newConn(s, socket)
	defer c.client.Close()
	stop := context.AfterFunc(ctx, func() { c.nc.Close() })
	err := c.guarded(func() error {
		greeting, err := c.frames.ReadGreeting()
		if err != nil {
			return fmt.Errorf("read protocol header: %w", err)
		}
		if s.AMQP10 != nil && wire.ParseGreeting(greeting) == wire.GreetingAMQP10 {
			received = slices.Concat(greeting[:], c.frames.Unread())
			return nil
		}
		return c.handshake(ctx, socket, greeting)
	})
	if received != nil {
		stop()
		return received
	}
	socket.EndHandshake()
	if err != nil {
		_, refused := errors.AsType[*wire.Error](err)
		var attrs []any
		if name := c.client.Info.ClientName(); name != "" {
			attrs = []any{"client", name}
		}
		socket.LogFailure(err, refused || errors.Is(err, auth.ErrRefused), attrs...)
	}
	if stop() && err == nil {
		c.run(ctx, socket)
	}
	return nil
}

// run serves an open connection.
func (c *conn) run(ctx context.Context, socket *listener.Conn) {
	c.handshakeEnd = time.Time{}
	ctx, c.cancel = context.WithCancel(ctx)
	defer c.closeOks.awaitAll()
	defer c.cancel()
	defer wait.AfterFunc(ctx, c.closeForShutdown)() // a late interrupt would close the lingering socket early
	ctx = c.client.Start(ctx)
	c.written = make(chan struct{})
	go func() {
		defer close(c.written)
		c.write()
	}()
	user := c.client.Info.User
	c.client.Logger().Debug("client connected", "user", user, "vhost", c.client.Info.VHost)
	err := c.guarded(func() error { return c.read(ctx) })
	socket.BeginClose()
	c.endChannels()
	if errors.Is(err, errPanic) {
		err = c.guarded(func() error { c.drain(); return nil }) // closing with unread input could reset the socket before the client reads connection.close
	}
	if err != nil {
		c.client.Logger().Info("connection lost", "user", user, "error", err)
	} else {
		socket.MarkGraceful()
	}
	c.stopTimer()
	c.client.DeleteExclusiveQueues()
	c.out.end(nil)
	socket.DiscardUntil(c.written)
}

var errPanic = errors.New("panic")

// guarded runs f and turns a panic into an error, so that a bug ends only one connection.
func (c *conn) guarded(f func() error) (err error) {
	defer func() {
		if r := recover(); r != nil {
			c.client.Logger().Error("connection failed", "panic", r, "stack", string(debug.Stack()))
			err = fmt.Errorf("%w: %v", errPanic, r)
			c.sendClose(&wire.Error{Code: wire.InternalError}, c.cfg.CloseTimeout)
		}
	}()
	return f()
}
