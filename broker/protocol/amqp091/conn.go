package amqp091

import (
	"context"
	"errors"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/errcode"
	"github.com/warrenmq/warren/internal/optional"
)

// conn is a client connection. It implements core.Conn. Unless otherwise noted, only the reader goroutine accesses its fields.
type conn struct {
	cfg    *Config
	limits *core.Config
	client *core.Client
	nc     net.Conn
	socket *listener.Conn
	ahead  listener.Lookahead
	frames *wire.Reader
	names  wire.Interner
	out    outbox

	// The client's capabilities, constant after the handshake.
	cancelNotify  bool // basic.cancel may be sent
	blockedNotify bool // connection.blocked may be sent

	channels    map[uint16]*channel
	closeOks    pendingCloseOks
	timedOut    timedOutConsumers
	lateSettle  int64             // when the client last settled a delivery up to channel.tagAtTimeout, on conn.clock
	settling    []*subscription   // subscriptions with unflushed settlements
	earlier     []settlement      // older unflushed settlements, moved here when a subscription switches outcome (e.g. ack to nack); sent first
	publication *core.Publication // scratch; nil until the first publish
	grants      []grant           // scratch
	spareBody   []byte            // reusable buffer for bodies that span several frames
	ended       bool              // all channels are shut down

	consumes     bool          // the client has sent basic.consume or basic.get
	earlyFailure *earlyFailure // nil unless an acknowledgement failed while a method waited for admission

	mayShrink    bool      // the current read may end with socket.ErrPaused
	interrupted  bool      // the last read was interrupted without data from the client, so the next read must not reset silentSince
	silentSince  time.Time // when the reader began to wait
	rechecked    bool      // a read is retried once after a heartbeat timeout; set if that retry has been used
	handshakeEnd time.Time // deadline for completing the handshake

	// Guarded by the outbox.
	ackTimer *time.Timer
	ackDue   int64 // ackTimer's deadline on conn.clock; 0 if the timer is not set

	// Used by any goroutine.
	cancel     context.CancelFunc // interrupts the reader goroutine's blocking calls
	written    chan struct{}      // closed when the writer goroutine exits; nil during the handshake
	brokerEnds atomic.Bool        // set if the broker is closing the connection and the client is not at fault
	lost       atomic.Bool        // set if the socket failed before the broker began closing the connection
	closing    atomic.Int64       // deadline for the client's connection.close-ok, in Unix nanoseconds; 0 until connection.close is sent
}

var (
	_ core.SettingsWatcher  = (*conn)(nil)
	_ optional.SocketCloser = (*conn)(nil)
)

func newConn(s *Server, socket *listener.Conn) *conn {
	c := &conn{
		cfg: &s.cfg, limits: s.broker.Config(), nc: socket.Conn, socket: socket, out: newOutbox(),
		channels: make(map[uint16]*channel), handshakeEnd: socket.LoginDeadline(),
	}
	protocol := "AMQP 0-9-1"
	if socket.WebSocket {
		protocol = "Web " + protocol
	}
	c.client = s.broker.NewClient(c, core.Info{
		Protocol: protocol, ProtocolLabel: "amqp091",
		Peer: socket.RemoteAddr(), Local: socket.LocalAddr(), TLS: socket.TLS, ConnectedAt: socket.AcceptedAt,
	})
	c.frames = wire.NewReader(source{c}, s.cfg.InitialFrameMax-wire.FrameOverhead)
	c.frames.ResizeReadAhead, c.out.share = c.client.ResizeReadAhead, c.client.NewResponseShare()
	return c
}

// write runs the writer loop. If the socket fails, it stops the reader goroutine.
func (c *conn) write() {
	info := &c.client.Info
	w := writer{nc: c.nc, out: &c.out, sent: c.client.Sent, frameMax: info.FrameMax, heartbeat: info.Heartbeat / 2, timeout: c.client.WriteTimeout()}
	if err := w.run(); err != nil {
		c.out.abandon()
		if errors.Is(err, os.ErrDeadlineExceeded) && !c.brokerEnds.Load() {
			c.client.Logger().Warn("the client has stopped reading; closing the connection", "write_timeout", w.timeout, "error", err)
		} else if !errors.Is(err, net.ErrClosed) {
			c.client.Logger().Info("cannot write to the client; closing the connection", "error", err)
		}
		c.lost.Store(!c.brokerEnds.Load())
		c.nc.Close()
		c.cancel()
	}
}

// Blocked sends connection.blocked or connection.unblocked, if the client supports them.
func (c *conn) Blocked(reason string) {
	switch {
	case !c.blockedNotify:
	case reason == "":
		c.send(0, &wire.ConnectionUnblocked{})
	default:
		c.send(0, &wire.ConnectionBlocked{Reason: reason})
	}
}

// Attend handles acknowledgement timeouts, gets that waited for memory, and changed permissions.
func (c *conn) Attend(ctx context.Context, permissionsChanged bool) {
	c.expire(ctx)
	c.retryGets(ctx)
	if permissionsChanged {
		c.checkConsumers(ctx)
	}
}

// Interrupt ends the reader's current read.
func (c *conn) Interrupt() { c.nc.SetReadDeadline(time.Unix(1, 0)) }

// Disconnect sends connection.close. The reader goes on to read the client's response.
func (c *conn) Disconnect(reason *core.Error) {
	c.sendClose(exception(reason), c.cfg.CloseTimeout)
	c.cancel()
}

// Status reports the state of the connection's output.
func (c *conn) Status() core.Status {
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	return core.Status{Closing: c.closing.Load() != 0, Pending: c.out.responseBytes, Stalled: c.out.full && !c.out.ended}
}

// closeForShutdown notifies the client of a broker shutdown and wakes the reader. Any goroutine may call it.
func (c *conn) closeForShutdown() {
	c.brokerEnds.Store(true)
	c.sendClose(exception(core.ErrShutdown), c.cfg.ShutdownTimeout)
	c.Interrupt()
}

// sendClose sends connection.close as the last frame, unless already sent. The client must respond within timeout.
func (c *conn) sendClose(e *wire.Error, timeout time.Duration) {
	if !c.closing.CompareAndSwap(0, time.Now().Add(timeout).UnixNano()) {
		return
	}
	if core.Kind(e.Code).Blameless() {
		c.brokerEnds.Store(true)
	}
	_, m := e.Close(0)
	c.out.end(wire.AppendMethodFrame(nil, 0, m))
}

// fail closes the channel with err. If err is a hard error, it closes the whole connection instead.
func (c *conn) fail(ctx context.Context, channel uint16, err error) {
	c.confirmBeforeError(ctx)
	e := exception(err)
	c.countRefusal(e, errcode.Of(err))
	if ch := c.channels[channel]; ch != nil && !wire.Hard(e.Code) {
		ch.session.Logger().Info("channel error", "user", c.client.Info.User, "error", e)
		ch.fail(ctx, e)
		return
	}
	c.client.Logger().Warn("connection error", "channel", channel, "user", c.client.Info.User, "error", e)
	c.sendClose(e, c.cfg.CloseTimeout)
}

// endChannels shuts all channels down, which requeues their unacknowledged messages. It returns the released subscriptions.
func (c *conn) endChannels() (released []core.Subscription) {
	c.ended = true
	for _, ch := range c.channels {
		released = append(released, ch.shutDown()...)
		ch.session.Close()
	}
	clear(c.channels)
	return released
}

// frame handles one frame on an open connection, and reports whether the client has closed the connection.
func (c *conn) frame(ctx context.Context, f wire.Frame) (closed bool, err error) {
	switch {
	case f.Type == wire.FrameHeartbeat:
		return false, nil
	case f.Channel != 0:
		ch := c.channels[f.Channel]
		if ch == nil {
			c.closeOks.await(f.Channel)
			return false, c.openChannel(ctx, f)
		}
		return false, ch.frame(ctx, f)
	case f.Type != wire.FrameMethod:
		return false, f.Unexpected()
	}
	m, err := wire.ParseMethod(f.Payload)
	if err != nil {
		return false, err
	}
	c.Flush()
	switch m := m.(type) {
	case *wire.ConnectionClose:
		c.close(ctx)
		return true, nil
	case *wire.ConnectionUpdateSecret:
		return false, causedBy(m, c.updateSecret(ctx, m.NewSecret))
	}
	return false, causedBy(m, protocolError(wire.ChannelError, "unexpected method in connection state running"))
}

func (c *conn) updateSecret(ctx context.Context, secret string) error {
	if err := c.client.Renew(ctx, secret); err != nil {
		return err
	}
	c.send(0, &wire.ConnectionUpdateSecretOk{})
	c.checkConsumers(ctx)
	return nil
}

func (c *conn) send(channel uint16, m wire.Method) {
	c.out.send(wire.AppendMethodFrame(nil, channel, m))
}

// openChannel handles the first frame on a channel. The frame must be channel.open.
func (c *conn) openChannel(ctx context.Context, f wire.Frame) error {
	if f.Type != wire.FrameMethod {
		return protocolError(wire.UnexpectedFrame, "expected method frame, got non method frame instead")
	}
	m, err := wire.ParseMethod(f.Payload)
	if err != nil {
		return err
	}
	switch m.(type) {
	case *wire.ChannelOpen:
	case *wire.ChannelCloseOk:
		return nil // ignore a late close-ok, which arrives if both sides closed the channel simultaneously
	default:
		return causedBy(m, protocolError(wire.ChannelError, "expected 'channel.open'"))
	}
	if limit := c.client.Info.ChannelMax; len(c.channels) >= int(limit) { // as in RabbitMQ, channel_max limits the number of open channels, not the highest channel ID
		return errcode.ChannelLimit.Wrap(protocolError(wire.NotAllowed, "number of channels opened (%d) has reached the negotiated channel_max (%d)", len(c.channels), limit))
	}
	ch, err := newChannel(ctx, c, f.Channel)
	if err != nil {
		return err
	}
	c.channels[f.Channel] = ch
	c.send(f.Channel, &wire.ChannelOpenOk{})
	return nil
}

// removeChannel frees the channel's number.
func (c *conn) removeChannel(ch *channel) {
	delete(c.channels, ch.id)
	ch.session.Close()
}

// CloseSocket implements optional.SocketCloser.
func (c *conn) CloseSocket() { c.nc.Close() }
