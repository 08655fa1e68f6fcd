package stream

import (
	"context"
	"errors"
	"fmt"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/protocol/socket"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/errcode"
	"github.com/warrenmq/warren/internal/inflight"
	"github.com/warrenmq/warren/internal/optional"
	"github.com/warrenmq/warren/internal/stream/frame"
	"github.com/warrenmq/warren/internal/wait"
)

// errClosed is the reason for ending a connection at the client's request.
var errClosed = errors.New("the client has closed the connection")

// conn is a client connection. It implements core.Conn.
type conn struct {
	// Constant after the handshake.
	server  *Server
	nc      *listener.Conn
	client  *core.Client
	session *core.Session
	cancel  context.CancelCauseFunc

	// Used only by the connection's goroutine.
	input   input
	queries core.StreamQueries

	// Used by any goroutine.
	out           outbox
	publishers    publishers
	subscriptions subscriptions
	updates       consumerUpdates
	// clock measures how long the client takes to respond. It is paused while a publish keeps the server from reading the socket.
	clock *inflight.AckClock
}

var (
	_ core.StreamLister     = (*conn)(nil)
	_ optional.SocketCloser = (*conn)(nil)
)

func newConn(s *Server, nc *listener.Conn) *conn {
	c := &conn{server: s, nc: nc, clock: inflight.NewAckClock()}
	c.client = s.broker.NewClient(c, core.Info{
		Protocol: protocolLabel, ProtocolLabel: protocolLabel, Peer: nc.RemoteAddr(), Local: nc.LocalAddr(), TLS: nc.TLS, ConnectedAt: nc.AcceptedAt,
	})
	c.input = input{socket: socket.Reader{Conn: nc.Conn, Client: c.client}, limit: int(s.cfg.InitialFrameMax)}
	c.out.writer.Init(nc.Conn, c.client, &c.out, s.broker.Config().WriteTimeout, &s.queues)
	c.out.counts = s.broker.Config().Stats.ForProtocol(protocolLabel)
	c.publishers.c, c.updates.c = c, c
	c.subscriptions.init(c)
	return c
}

func (c *conn) serve(ctx context.Context) {
	ctx, c.cancel = context.WithCancelCause(ctx)
	defer c.cancel(nil)
	c.out.failed = c.cancel
	stopInterrupt := wait.AfterFunc(ctx, c.Interrupt)
	err := c.run(ctx)
	stopInterrupt() // a late interrupt would close the lingering socket early
	written := c.out.close()
	if errors.Is(err, errLoginRefused) { // the open socket counts toward the limit per address, which slows down password guessing
		defer c.nc.BeginPenalty()()
		defer wait.Sleep(ctx, c.server.broker.Config().LoginPenalty)
	}
	socket.Linger(ctx, c.nc, written)
}

// run serves the connection until the client is removed from the broker, and returns the reason.
func (c *conn) run(ctx context.Context) error {
	defer c.client.Close()
	defer c.server.remove(c)
	openID, err := handshake{c}.run(ctx)
	if err != nil {
		_, refused := errors.AsType[*refusal](err)
		c.nc.LogFailure(err, refused, "protocol", protocolLabel)
		return err
	}
	c.nc.LoggedIn()
	ctx = c.client.Start(ctx)
	c.client.Logger().Debug("stream client connected", "user", c.client.Info.User, "vhost", c.client.Info.VHost)
	c.out.send(openID, &frame.OpenResponse{Code: frame.OK, Properties: metadata{c}.connectionProperties()})
	defer c.out.sendHeartbeats(c.client.Info.Heartbeat)()
	defer c.subscriptions.close()
	defer c.publishers.closeAll()
	err = c.handleFrames(ctx)
	c.nc.BeginClose()
	c.reportEnd(err)
	return err
}

func (c *conn) handleFrames(ctx context.Context) error {
	for {
		payload, err := c.input.next(ctx)
		switch {
		case ctx.Err() != nil:
		case err == nil:
			err = c.handle(ctx, payload)
		case errors.Is(err, frame.ErrTooLarge):
			err = oversized{c}.handle(ctx, err)
		}
		if err != errClosed && ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err != nil {
			return err
		}
		c.out.writer.AwaitRoom(ctx)
	}
}

func (c *conn) handle(ctx context.Context, payload []byte) error {
	if frame.KeyOf(payload) == frame.KeyPublish {
		return c.publishers.publish(ctx, payload)
	}
	id, command, err := frame.Parse(payload)
	if err != nil {
		return err
	}
	switch m := command.(type) {
	case *frame.Heartbeat:
	case *frame.Credit:
		c.subscriptions.addCredit(m)
	case *frame.Subscribe:
		c.subscriptions.subscribe(ctx, id, m)
	case *frame.Unsubscribe:
		c.respond(id, m, c.subscriptions.unsubscribe(ctx, m.Subscription))
	case *frame.ConsumerUpdateResponse:
		c.updates.resolve(id, m)
	case *frame.DeclarePublisher:
		c.respond(id, m, c.publishers.declare(ctx, m))
	case *frame.DeletePublisher:
		c.respond(id, m, c.publishers.delete(ctx, m.Publisher))
	case *frame.ExchangeCommandVersions:
		c.out.send(id, handshake{c}.exchangeVersions(m))
	case *frame.SaslAuthenticate:
		return handshake{c}.renew(ctx, id, m)
	case *frame.Close:
		c.publishers.awaitOutcomes(ctx, nil)
		c.queries.AwaitStores(ctx)
		c.subscriptions.close()
		c.respond(id, m, nil)
		return errClosed
	default:
		known := administration{c}.handle(ctx, id, command) || queries{c}.handle(ctx, id, command)
		if !known {
			return fmt.Errorf("%w: a client cannot send %v on an open connection", frame.ErrUnknown, command.Key())
		}
	}
	return nil
}

// respond sends the response to a request whose result is only a code.
func (c *conn) respond(id uint32, request frame.Command, err error) {
	c.out.send(id, &frame.Response{To: request.Key(), Code: c.result(request.Key(), err)})
}

// result returns the code for the outcome of a request. It logs the reason for an error, because a response has no text.
func (c *conn) result(request frame.Key, err error) frame.Code {
	code := codeOf(err)
	if isRefusal(request, code) {
		c.client.CountRefusedRequest(coreError(err))
	}
	switch {
	case code == frame.OK:
	case code == frame.StreamExists, code == frame.NoStream && !errors.Is(err, core.ErrNotStream): // applications get these in normal operation
		c.client.Logger().Debug("stream request refused", "request", request.String(), "code", code.String(), "error", err)
	default:
		c.server.refusals.Log(c.client.Logger(), "stream request refused", "request", request.String(), "code", code.String(), "error", err)
	}
	return code
}

// reportEnd logs why the connection ends. As in RabbitMQ, only a protocol violation gets a Close frame: after a Close frame, the Java
// client does not reconnect.
func (c *conn) reportEnd(reason error) {
	switch code := codeOf(reason); {
	case reason == errClosed:
		c.nc.MarkGraceful()
	case code == frame.UnknownFrame || code == frame.FrameTooLarge:
		c.server.refusals.Log(c.client.Logger(), "stream connection closed after a protocol error", "user", c.client.Info.User, "error", reason)
		if code == frame.FrameTooLarge {
			c.client.CountRefusedPublish(errcode.TooLarge.Wrap(&core.Error{Kind: core.Malformed, Text: "the frame is larger than allowed: " + reason.Error()}), 1)
		} else {
			c.client.CountRefusedRequest(&core.Error{Kind: core.Malformed, Text: reason.Error()})
		}
		c.subscriptions.close()
		c.out.send(1, &frame.Close{Code: code, Reason: code.String()})
		c.nc.MarkGraceful()
	default:
		c.client.Logger().Info("stream connection ended", "user", c.client.Info.User, "reason", reason)
	}
}

// Attend drops the streams that were deleted, that have failed, or that the client may no longer use.
func (c *conn) Attend(_ context.Context, permissionsChanged bool) {
	if c.session == nil {
		return
	}
	admin := core.StreamAdmin{Session: c.session}
	for _, p := range c.publishers.list() {
		if p.failed.Load() || !admin.Exists(p.stream.Queue) || (permissionsChanged && c.revoked(p.stream.CheckAccess())) {
			c.dropStream(p.stream.Queue)
		}
	}
	for _, s := range c.subscriptions.list() {
		if s.failed.Load() || !admin.Exists(s.stream.Queue) || (permissionsChanged && c.revoked(s.stream.CheckAccess())) {
			c.dropStream(s.stream.Queue)
		}
	}
}

func (c *conn) revoked(denial error) bool {
	if denial != nil {
		c.client.Logger().Warn("stream access revoked; removing the connection's publishers and subscriptions", "user", c.client.Info.User, "error", denial)
	}
	return denial != nil
}

// dropStream removes the publishers and subscriptions of a stream, and notifies the client, which can then add them again. Clients know a
// stream only by its name, so this includes those of an earlier or later stream with that name.
func (c *conn) dropStream(q *topology.Queue) {
	if c.publishers.drop(q.Name)+c.subscriptions.drop(q.Name) > 0 {
		c.out.send(0, &frame.MetadataUpdate{Code: frame.Unavailable, Stream: q.Name})
	}
}

// Streams implements core.StreamLister.
func (c *conn) Streams() (publishers []core.StreamPublisherInfo, subscriptions []core.StreamSubscriptionInfo) {
	for _, p := range c.publishers.list() {
		publishers = append(publishers, p.describe())
	}
	for _, s := range c.subscriptions.list() {
		subscriptions = append(subscriptions, s.describe())
	}
	return publishers, subscriptions
}

// Blocked does nothing, because the protocol cannot report an alarm.
func (c *conn) Blocked(string) {}

// Flush does nothing, because the protocol has no acknowledgements.
func (c *conn) Flush() {}

func (c *conn) Interrupt()                    { c.input.socket.Interrupt() }
func (c *conn) Disconnect(reason *core.Error) { c.cancel(reason) }
func (c *conn) Status() core.Status           { return c.out.writer.Status() }

// CloseSocket implements optional.SocketCloser.
func (c *conn) CloseSocket() { c.nc.Close() }
