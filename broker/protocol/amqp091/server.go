package amqp091

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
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

// Config holds the protocol settings. A zero field selects the default given in its comment.
type Config struct {
	// The server properties in connection.start. Clients check Product and Version.
	Product     string // default "RabbitMQ"
	Version     string // default "4.2.0"
	Platform    string // default "Go"
	Information string // default "Warren"
	ClusterName string // used until an operator names the cluster; default "warren"

	ChannelMax      uint16        // default 2047
	FrameMax        uint32        // default 131072
	InitialFrameMax uint32        // maximum frame size before connection.tune; default 8192
	Heartbeat       time.Duration // interval proposed to clients; default 60 s; negative means no heartbeats
	Prefetch        int           // default for channels without basic.qos; 0: no limit

	CloseTimeout    time.Duration // how long to wait for connection.close-ok; default 30 s
	ShutdownTimeout time.Duration // replaces CloseTimeout during shutdown; default 5 s
}

// maxHeartbeat is the most that connection.tune can express.
const maxHeartbeat = 65535 * time.Second

func (c Config) withDefaults() Config {
	c.Product = cmp.Or(c.Product, "RabbitMQ")
	c.Version = cmp.Or(c.Version, "4.2.0")
	c.Platform = cmp.Or(c.Platform, "Go")
	c.Information = cmp.Or(c.Information, "Warren")
	c.ClusterName = cmp.Or(c.ClusterName, "warren")
	c.ChannelMax = cmp.Or(c.ChannelMax, 2047)
	c.FrameMax = cmp.Or(c.FrameMax, 131072)
	c.InitialFrameMax = cmp.Or(c.InitialFrameMax, 8192)
	c.Heartbeat = cmp.Or(c.Heartbeat, 60*time.Second)
	c.CloseTimeout = cmp.Or(c.CloseTimeout, 30*time.Second)
	c.ShutdownTimeout = cmp.Or(c.ShutdownTimeout, 5*time.Second)
	return c
}

// MaxPropertyBytes returns the space available for properties in a content header frame.
func (c Config) MaxPropertyBytes() int {
	const classWeightAndSize = 12
	return int(c.withDefaults().FrameMax) - wire.FrameOverhead - classWeightAndSize
}

// Validate reports invalid settings.
func (c Config) Validate() error {
	c = c.withDefaults()
	var errs []error
	check := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	check(c.FrameMax >= wire.FrameMinSize && c.FrameMax <= 64<<20, "frame max %d is not in %d..%d", c.FrameMax, wire.FrameMinSize, 64<<20)
	check(c.InitialFrameMax >= wire.FrameMinSize && c.InitialFrameMax <= c.FrameMax,
		"initial frame max %d is not in %d..%d", c.InitialFrameMax, wire.FrameMinSize, c.FrameMax)
	check(c.Heartbeat <= maxHeartbeat, "heartbeat %v is above %v", c.Heartbeat, maxHeartbeat)
	check(c.Prefetch >= 0 && c.Prefetch <= math.MaxUint16, "prefetch %d is not in 0..%d", c.Prefetch, math.MaxUint16)
	check(c.CloseTimeout > 0, "close timeout %v is not positive", c.CloseTimeout)
	check(c.ShutdownTimeout > 0, "shutdown timeout %v is not positive", c.ShutdownTimeout)
	return errors.Join(errs...)
}
