package stomp

import (
	"context"
	"errors"
	"maps"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/internal/admission"
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/protocol/socket"
	"github.com/warrenmq/warren/broker/protocol/stomp/frame"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/optional"
	"github.com/warrenmq/warren/internal/wait"
)

// channelNumber is the channel number shown in listings, where each connection has a single channel.
const channelNumber = 1

// conn is a client connection. One goroutine reads and handles frames, and a writer goroutine runs while there is output.
// conn implements core.Conn.
type conn struct {
	// Constant after the login.
	server    *Server
	nc        *listener.Conn
	client    *core.Client
	session   *core.Session
	sessionID string
	version   frame.Version
	details   map[string]any
	counted   *atomic.Int64 // connection counter that includes this connection
	cancel    context.CancelCauseFunc

	// Used only by the connection's goroutine.
	input             input
	frames            *frame.Reader
	names             wire.Interner
	publication       core.Publication
	properties        []byte
	declared          map[string]struct{}                  // the queues that this connection has declared for /queue destinations
	tempQueues        map[string]string                    // maps client-chosen names to actual queue names
	subscriptions     map[subscriptionName][]*subscription // subscriptions by name; only the last in each list can be active
	subscriptionCount int
	transactions      map[string]*transaction
	// rejectedWithoutReceipt is set once a message or an acknowledgement was rejected whose sender may rely on the receipt of DISCONNECT.
	rejectedWithoutReceipt bool

	warnedOfHeaders, warnedOfPersistent bool

	// Used by any goroutine.
	writer   socket.Writer[output]
	encoder  encoder
	receipts receipts
	// For the channel listing.
	prefetch                     atomic.Int32 // applies to new subscriptions
	confirms                     atomic.Bool
	uncommitted, uncommittedAcks atomic.Int64
}

var (
	_ core.Detailer         = (*conn)(nil)
	_ optional.SocketCloser = (*conn)(nil)
)

func newConn(s *Server, nc *listener.Conn) *conn {
	c := &conn{server: s, nc: nc, sessionID: "session-" + core.RandomName()}
	c.client = s.broker.NewClient(c, core.Info{
		ProtocolLabel: protocolLabel, Peer: nc.RemoteAddr(), Local: nc.LocalAddr(), TLS: nc.TLS, ConnectedAt: nc.AcceptedAt,
		ClientProperties: map[string]any{"product": "STOMP client"}, ChannelMax: 1,
	})
	c.input = input{c: c, socket: socket.Reader{Conn: nc.Conn, Client: c.client, Deadline: nc.AcceptedAt.Add(s.cfg.LoginTimeout)}}
	c.frames = frame.NewReader(&c.input, min(s.cfg.MaxFrameSizeUnauthenticated, s.cfg.MaxFrameSize))
	c.frames.ResizeReadAhead = c.client.ResizeReadAhead
	c.encoder.c = c
	c.writer.Init(nc.Conn, c.client, &c.encoder, s.broker.Config().WriteTimeout, &s.queues)
	c.receipts.writer, c.receipts.refused = &c.writer, c.abort
	return c
}

func (c *conn) serve(ctx context.Context) {
	ctx, c.cancel = context.WithCancelCause(ctx)
	defer c.cancel(nil)
	defer wait.AfterFunc(ctx, c.Interrupt)() // a late interrupt would close the lingering socket early
	written := c.run(ctx)
	if written != nil {
		socket.Linger(ctx, c.nc, written)
	}
}

// run serves the connection until the client is removed from the broker. If the client had logged in, the returned channel is closed after
// the last frames are written.
func (c *conn) run(ctx context.Context) (written <-chan struct{}) {
	defer func() {
		c.client.Close()
		if c.counted != nil {
			c.counted.Add(-1)
		}
	}()
	first, request, err := c.handshake(ctx)
	if err != nil {
		c.refuse(ctx, first, err)
		return nil
	}
	c.nc.LoggedIn()
	ctx = c.client.Start(ctx)
	c.client.Logger().Debug("STOMP client connected", "user", c.client.Info.User, "vhost", request.vhost)
	c.frames.Version, c.frames.MaxSize = c.version, c.server.cfg.MaxFrameSize
	c.input.loggedIn(ctx, request.receiveInterval)
	defer c.writer.Close()
	if first.IsConnect() {
		connected := c.appendConnected(nil, &request)
		c.writer.Send(output{encoded: connected}, len(connected))
		c.sendReceipt(first)
		first = nil
	}
	defer c.writer.SendHeartbeats(request.sendInterval, output{encoded: heartbeat}, len(heartbeat))()
	err = c.handleFrames(ctx, first)
	c.nc.BeginClose()
	return c.close(err)
}

// handshake reads the first frame, logs the client in and opens its session.
func (c *conn) handshake(ctx context.Context) (first *frame.Frame, r connectRequest, err error) {
	c.input.ctx = ctx
	if first, err = c.frames.Next(); err != nil {
		return first, r, err
	}
	remaining := time.Until(c.input.socket.Deadline)
	c.nc.AwaitServer() // a busy node makes the client wait here, which must not count toward the login timeout
	ctx, cancel := context.WithTimeout(ctx, remaining)
	defer cancel()
	if r, err = c.login(ctx, first); err != nil {
		return first, r, err
	}
	c.session, err = c.client.NewSession(ctx, core.SessionOptions{
		Channel: channelNumber, Confirms: &c.receipts, Describe: c.describe,
		Refused: func(err error) { c.abort(refusedPublish(err)) },
	})
	return first, r, err
}

// errDisconnected is the close reason after a successful DISCONNECT.
var errDisconnected = errors.New("the client has disconnected")

// handleFrames handles frames in a loop, starting with f if it is not nil. It returns the reason for stopping.
func (c *conn) handleFrames(ctx context.Context, f *frame.Frame) (err error) {
	for ; ; f = nil {
		if f == nil {
			c.input.socket.BeginPacket()
			if f, err = c.frames.Next(); err != nil {
				c.setCloseStatus(err)
			}
		}
		if err == nil && ctx.Err() == nil {
			err = c.reject(f, c.handle(ctx, f))
		}
		switch {
		case err == errDisconnected:
			return err
		case ctx.Err() != nil:
			return endReason(ctx)
		case err != nil && f != nil:
			c.countRefusal(f, err)
			return responseTo(f, err)
		case err != nil:
			c.countRefusal(nil, err)
			return err
		}
		c.writer.AwaitRoom(ctx)
		if err := c.client.AwaitMemory(ctx); err != nil {
			return endReason(ctx)
		}
		if err := c.receipts.await(ctx, maxWaitingReceiptBytes); err != nil {
			return endReason(ctx) // ctx holds the reason in every case, because a refused SEND also cancels ctx
		}
	}
}

// endReason returns why the connection's context has ended.
func endReason(ctx context.Context) error {
	switch cause := context.Cause(ctx); cause.(type) {
	case *protocolError, *writeError:
		return cause
	}
	return toProtocolError(core.ErrShutdown)
}

// gone reports whether the client has disconnected without sending anything after the current frame.
func (c *conn) gone() bool { return c.frames.Drained() && c.input.socket.Ahead.Ended(c.nc) }

// droppable returns a context whose request is dropped if the client disconnects while it waits for admission. A frame that asks for
// no receipt is never dropped, because its client may disconnect at once and still expect a durable subscription to exist.
func (c *conn) droppable(ctx context.Context, f *frame.Frame) context.Context {
	if _, waits := f.Header("receipt"); !waits {
		return ctx
	}
	return admission.DropIf(ctx, c.gone)
}

func (c *conn) handle(ctx context.Context, f *frame.Frame) (err error) {
	switch string(f.Command) {
	case "SEND": // these three commands send their own receipts
		return c.send(ctx, f)
	case "SUBSCRIBE":
		return c.subscribe(c.droppable(ctx, f), f)
	case "DISCONNECT":
		return c.disconnect(ctx, f)
	case "ACK", "NACK":
		err = c.acknowledge(f)
	case "UNSUBSCRIBE":
		err = c.unsubscribe(ctx, f)
	case "BEGIN":
		err = c.begin(f)
	case "COMMIT", "ABORT":
		err = c.endTransaction(ctx, f)
	case "CONNECT", "STOMP":
		err = errorf("Illegal command", "You are already logged in")
	default:
		err = rejectf("Bad command", "Could not interpret command %.64q\n", f.Command)
	}
	if err == nil {
		c.sendReceipt(f)
	}
	return err
}

// abort ends the connection with an ERROR. Any goroutine may call it. Only the first call has an effect.
func (c *conn) abort(e *protocolError) { c.cancel(e) }

func (c *conn) describe(i *core.ChannelInfo) {
	i.Prefetch, i.Confirms = int(c.prefetch.Load()), c.confirms.Load()
	i.Uncommitted, i.UncommittedAcks = c.uncommitted.Load(), c.uncommittedAcks.Load()
}

// Blocked does nothing: STOMP cannot tell a client about an alarm.
func (c *conn) Blocked(string) {}

// Flush does nothing, because package core batches the acknowledgements.
func (c *conn) Flush() {}

// Attend does nothing, because package core rechecks the consumers' permissions itself.
func (c *conn) Attend(context.Context, bool) {}

func (c *conn) Interrupt()                    { c.input.socket.Interrupt() }
func (c *conn) Disconnect(reason *core.Error) { c.abort(toProtocolError(reason)) }
func (c *conn) Status() core.Status           { return c.writer.Status() }

// Details returns the connection's values for the columns of list_stomp_connections. It implements core.Detailer.
func (c *conn) Details() map[string]any { return maps.Clone(c.details) }

// input adapts the client's socket to the io.Reader that frame.Reader reads from.
type input struct {
	c        *conn
	ctx      context.Context // context for reads; stored here because io.Reader has no context parameter
	socket   socket.Reader
	reserved core.Partial // memory reserved for an incomplete frame
	started  bool         // the client has sent its first bytes
}

func (in *input) loggedIn(ctx context.Context, heartbeat time.Duration) {
	in.ctx, in.socket.Deadline, in.socket.IdleTimeout = ctx, time.Time{}, heartbeat*5/2
	in.c.frames.Reserve = in.reserve
}

// reserve waits until the node has memory for the frame reader's buffer.
func (in *input) reserve(capacity int) error {
	if err := in.c.client.ReservePartial(&in.reserved, in.c.frames.Partial(), capacity); err != nil {
		return toProtocolError(err)
	}
	return in.c.client.AwaitMemory(in.ctx)
}

func (in *input) Read(p []byte) (int, error) {
	read := in.socket.Read
	if in.c.frames.Partial() > 0 {
		read = in.socket.ReadMore
	} else if in.c.frames.CanShrink() {
		read = in.socket.ReadUntilPause
	}
	n, err := read(in.ctx, p)
	if err == socket.ErrPaused {
		in.c.frames.Shrink()
		in.c.publication, in.c.properties = core.Publication{}, nil
		return 0, nil // The frame reader reads again, into a small buffer.
	}
	if n > 0 && !in.started {
		in.started = true
		if wrong := listener.WrongProtocol(p[:n], "STOMP"); wrong != nil {
			return 0, errorf("Malformed frame", "%v", wrong)
		}
	}
	switch {
	case err == socket.ErrSlow:
		return 0, errorf("Frame timeout", "A frame is incomplete, and fewer than %d bytes of it have arrived in %v. Check its content-length and its final NUL.\n",
			socket.PacketProgress, socket.PacketTimeout)
	case err != socket.ErrIdle:
		return n, err
	case in.socket.Deadline.IsZero():
		return 0, errorf("Heartbeat timeout", "The client has sent nothing for %v. Send heartbeats as negotiated in CONNECT.\n", in.socket.IdleTimeout)
	}
	return 0, errorf("Bad CONNECT", "The client has not logged in within %v.\n", in.c.server.cfg.LoginTimeout)
}

// CloseSocket implements optional.SocketCloser.
func (c *conn) CloseSocket() { c.nc.Close() }
