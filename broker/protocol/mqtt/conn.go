package mqtt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/protocol/socket"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/internal/optional"
)

const (
	// stopGrace is the grace period for handling already received packets after conn.stop.
	stopGrace = time.Second
	// lastReadTimeout limits a stopping connection's wait for one more packet. That packet may be a DISCONNECT, which can cancel the will
	// message.
	lastReadTimeout = 10 * time.Millisecond
)

// conn is one client connection.
type conn struct {
	server *Server
	nc     *listener.Conn
	client *core.Client

	closeCounted atomic.Bool // the connection ends because of a publish that is already counted as refused

	// Constant after CONNECT.
	core         *core.Session
	key          mqttstate.Key
	version      packet.Version
	settings     clientSettings
	registration registration
	admitted     *atomic.Int64 // connection counter that includes this connection
	counts       *stats.MQTT   // of the virtual host

	// Used only by the connection's goroutine.
	in         input
	publisher  *publisher // nil until the first PUBLISH
	batch      *batch     // nil until the first packet that needs a commit
	committing *batch     // the batch being committed, or nil
	readsAhead bool       // set while reading during a commit; conn.stop then lets the received packets finish

	session session
	flows   flowWriter
	out     output
	acks    acks
	box     outbox
	// feedSerial identifies the last feed message offered to this client. It prevents offering a message twice. Guarded by feed.mu.
	feedSerial uint64

	cancel   context.CancelFunc
	stopping atomic.Pointer[error]
	// spawn starts a task that is canceled when the connection closes. The caller must hold box.mu, and the outbox must be open.
	spawn func(task func(context.Context))
	tasks sync.WaitGroup
}

var (
	_ core.Detailer         = (*conn)(nil)
	_ core.PropertyLister   = (*conn)(nil)
	_ optional.SocketCloser = (*conn)(nil)
)

func newConn(s *Server, nc *listener.Conn) *conn {
	c := &conn{server: s, nc: nc}
	c.client = s.broker.NewClient(c, core.Info{Peer: nc.RemoteAddr(), Local: nc.LocalAddr(), TLS: nc.TLS, ConnectedAt: nc.AcceptedAt})
	c.in.Reader = socket.Reader{Conn: nc.Conn, Client: c.client, Deadline: nc.AcceptedAt.Add(s.cfg.LoginTimeout)}
	c.in.limit = s.cfg.MaxPacketSizeUnauthenticated
	c.out.conn, c.out.maxPacketSize, c.acks.conn, c.box.conn = c, packet.MaxSize, c, c
	c.flows.conn = c
	c.out.Init(nc.Conn, c.client, &c.out, s.node.WriteTimeout, &s.queues)
	return c
}

func (c *conn) serve(node context.Context) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(node))
	defer cancel()
	c.cancel = cancel
	c.spawn = func(task func(context.Context)) { c.tasks.Go(func() { task(ctx) }) }
	defer context.AfterFunc(node, func() { c.stop(errShutdown) })()

	var started context.Context
	cause := errors.New("internal error") // used if there is a panic
	defer func() { c.close(cause, started != nil) }()
	started, cause = c.connect(ctx)
	if cause == nil {
		cause = c.run(started)
	}
}

// onOwnStack runs f on a new goroutine and waits for it, so that deep calls do not grow the stack of the connection's goroutine. That stack
// accounts for most of an idle connection's memory.
func onOwnStack(f func() error) error {
	result := make(chan error, 1)
	var panicked error
	go func() {
		defer close(result)
		defer func() {
			if p := recover(); p != nil {
				panicked = fmt.Errorf("%v\n%s", p, debug.Stack())
			}
		}()
		result <- f()
	}()
	err, returned := <-result
	if !returned {
		panic(panicked)
	}
	return err
}

// run handles packets until the connection ends, and returns the cause.
func (c *conn) run(ctx context.Context) (err error) {
	defer c.discardBatches()
	for err == nil {
		err = c.handleReceived(ctx)
		if err == nil {
			err = c.commitInBackground(ctx)
		}
		if err == nil {
			err = c.awaitInputOrCommit(ctx)
		}
	}
	// Earlier packets still take effect after an invalid packet or the end of the input.
	return cmp.Or(err, c.commit(ctx))
}

// awaitInputOrCommit waits until more data arrives, or until the commit in progress has an outcome.
func (c *conn) awaitInputOrCommit(ctx context.Context) error {
	if c.committing == nil {
		return c.awaitInput(ctx)
	}
	c.readsAhead = true
	err := c.awaitInput(c.committing.pending)
	c.readsAhead = false
	if errors.Is(err, context.Canceled) && ctx.Err() == nil {
		return nil
	}
	return err
}

func (c *conn) awaitInput(ctx context.Context) error {
	c.publisher.release()
	c.out.AwaitRoom(ctx)
	if c.stopReason() != nil {
		if !c.in.Deadline.IsZero() {
			return c.stopReason()
		}
		c.client.TakeWake()
		c.in.Deadline = time.Now().Add(lastReadTimeout)
	}
	err := c.in.fill(ctx)
	if errors.Is(err, socket.ErrIdle) {
		return packet.Errorf(packet.KeepAliveTimeout, "no packet within 1.5 times the keep alive interval of %v", c.client.Info.Heartbeat)
	}
	return err
}

// handleReceived handles the complete packets in the input buffer.
func (c *conn) handleReceived(ctx context.Context) error {
	defer c.in.tally.Flush(&c.counts.Received)
	for {
		h, body, ok, err := c.in.next()
		if !ok {
			return err
		}
		if err := c.handle(ctx, h, body); err != nil {
			return err
		}
	}
}

var pingResponse = packet.AppendPing(nil, packet.PINGRESP)

func (c *conn) handle(ctx context.Context, h packet.Header, body []byte) error {
	switch h.Type {
	case packet.PUBLISH:
		return c.handlePublish(ctx, h.Flags, body)
	case packet.PUBACK, packet.PUBREC, packet.PUBREL, packet.PUBCOMP:
		var ack packet.Ack
		if err := ack.Parse(c.version, h.Type, body); err != nil {
			return err
		}
		if h.Type == packet.PUBREL {
			return c.handlePubrel(ctx, ack.ID)
		}
		return c.box.acknowledged(&ack)
	case packet.PINGREQ:
		c.out.sendEncoded(pingResponse)
		c.out.AwaitRoom(ctx) // the responses to one read buffer full of pings would take megabytes
		return nil
	}
	if err := c.commit(ctx); err != nil {
		return err
	}
	c.in.tally.Flush(&c.counts.Received) // a subscription to $SYS must see the earlier packets
	return onOwnStack(func() error { return c.handleControl(ctx, h.Type, body) })
}

func (c *conn) handleControl(ctx context.Context, t packet.Type, body []byte) error {
	switch t {
	case packet.SUBSCRIBE, packet.UNSUBSCRIBE:
		var p packet.Subscribe
		if err := p.Parse(c.version, t, body); err != nil {
			return err
		}
		if t == packet.SUBSCRIBE {
			return c.handleSubscribe(ctx, &p)
		}
		return c.paceFilters(ctx, &p, func(ctx context.Context) error { return c.handleUnsubscribe(ctx, &p) })
	case packet.DISCONNECT, packet.AUTH:
		var p packet.Control
		if err := p.Parse(c.version, t, body); err != nil {
			return err
		}
		if t == packet.AUTH {
			return c.handleAuth(ctx, &p)
		}
		return c.handleDisconnect(&p)
	}
	return packet.Errorf(packet.ProtocolError, "a connected client must not send %v", t)
}

// stop begins a server-initiated close. Only the first reason is kept. Any goroutine may call it.
func (c *conn) stop(reason error) {
	if first := reason; c.stopping.CompareAndSwap(nil, &first) {
		time.AfterFunc(stopGrace, c.abort)
		c.client.Wake()
	}
}

func (c *conn) stopOnError(err error) {
	if err != nil {
		c.stop(err)
	}
}

// abort interrupts any call in which the connection's goroutine is blocked.
func (c *conn) abort() {
	c.cancel()
	c.client.Wake()
}

func (c *conn) stopReason() error {
	if reason := c.stopping.Load(); reason != nil {
		return *reason
	}
	return nil
}

// Attend implements core.Conn.
func (c *conn) Attend(_ context.Context, permissionsChanged bool) {
	if permissionsChanged {
		if err := onOwnStack(c.checkPermissions); err != nil {
			c.box.pause()
			c.stop(err)
		}
	}
	if c.stopReason() != nil && !c.readsAhead {
		c.cancel()
	}
}

// Blocked implements core.Conn. MQTT cannot tell a client that it is blocked.
func (c *conn) Blocked(string) {}

// Flush implements core.Conn.
func (c *conn) Flush() { c.box.flush() }

// Interrupt implements core.Conn.
func (c *conn) Interrupt() { c.in.Interrupt() }

// Disconnect implements core.Conn.
func (c *conn) Disconnect(reason *core.Error) { c.stop(reason) }

// Status implements core.Conn.
func (c *conn) Status() core.Status { return c.out.Status() }

// Details implements core.Detailer.
func (c *conn) Details() map[string]any {
	unacknowledged, subscriptions, dropped := c.box.counts()
	return map[string]any{
		"client_id": c.key.ClientID, "clean_sess": c.settings.cleanStart, "will_msg": c.settings.willTopic != "",
		"exchange": c.server.cfg.Exchange, "prefetch": c.settings.window, "subscriptions": subscriptions,
		"messages_unconfirmed": c.acks.count(), "messages_unacknowledged": unacknowledged, "messages_dropped": dropped,
	}
}

// CloseSocket implements optional.SocketCloser.
func (c *conn) CloseSocket() { c.nc.Close() }
