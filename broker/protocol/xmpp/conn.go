package xmpp

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/protocol/socket"
	"github.com/warrenmq/warren/broker/protocol/xmpp/stanza"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// closeTimeout limits each step of an orderly disconnect.
	closeTimeout = 2 * time.Second
	// tickInterval is the resolution of retries and keepalives.
	tickInterval = time.Second
	// readAhead is the maximum number of parsed stanzas waiting to be handled.
	readAhead = 8
	// readAheadBytes limits the size of the stanzas read ahead. With a large xmpp.max_stanza_size, fewer than readAhead stanzas fit.
	readAheadBytes = 4 << 20
)

// conn is a connection to the XMPP server. It implements core.Conn. One goroutine parses the input, and another writes the output.
// Everything else runs in conn.serve.
type conn struct {
	cfg     *Config
	host    *Host
	nc      net.Conn
	reader  *stanza.Reader
	client  *core.Client
	session *core.Session
	ids     string // random prefix for delivery IDs and ping IDs

	// Used only by the goroutine of serve.
	publication core.Publication
	online      map[stanza.JID]*subscriber // by bare JID
	unprobed    []stanza.JID               // subscribers whose presence has not been requested yet
	pings       pings
	closing     bool

	// Used by any goroutine.
	writer    socket.Writer[output]
	encoder   encoder
	publishes publishes
	wake      chan struct{}
	stop      chan error // the reason for an orderly disconnect
	abort     context.CancelCauseFunc
	// received is charged for the stanzas that wait to be handled. Charging never blocks: the gateway has only one connection, so pausing
	// reads would also hold up the acknowledgements of all its subscribers.
	received *budget.Account
}

func newConn(g *Gateway, nc net.Conn, state *tls.ConnectionState) *conn {
	c := &conn{
		cfg: &g.cfg, host: &g.host, nc: nc, reader: stanza.NewReader(nc, g.cfg.MaxStanzaSize), ids: core.RandomName() + "-",
		online: make(map[stanza.JID]*subscriber), wake: make(chan struct{}, 1), stop: make(chan error, 1),
	}
	c.client = g.host.Broker.NewClient(c, core.Info{
		Protocol: "XMPP", ProtocolLabel: protocolLabel, Peer: nc.RemoteAddr(), Local: nc.LocalAddr(), TLS: state, ChannelMax: 1,
		Heartbeat: keepaliveInterval, ClientProperties: map[string]any{"product": "XMPP gateway", "connection_name": g.cfg.Domain},
	})
	c.encoder.c = c
	c.publishes = publishes{c: c, slots: make(chan struct{}, maxUnconfirmed), pending: make(map[uint64]publish)}
	c.writer.Init(nc, c.client, &c.encoder, g.host.Broker.Config().WriteTimeout, new(socket.Pool[output]))
	return c
}

// open logs in to the broker and then performs the XMPP handshake. The login comes first because the XMPP server starts sending stanzas
// right after the handshake, and a gateway whose login failed could not handle them.
func (c *conn) open(ctx context.Context) error {
	id, err := c.host.Identify(ctx, c.cfg.User, c.nc.RemoteAddr())
	if err != nil {
		return fmt.Errorf("cannot act as xmpp.user %q: %w", c.cfg.User, err)
	}
	c.client.SetIdentity(id)
	if err := c.client.Open(ctx, c.cfg.VHost); err != nil {
		return err
	}
	c.session, err = c.client.NewSession(ctx, core.SessionOptions{
		Channel: 1, Confirms: &c.publishes, Describe: func(i *core.ChannelInfo) { i.Confirms, i.Prefetch = true, prefetch },
	})
	if err != nil {
		return err
	}
	return c.handshake()
}

func (c *conn) handshake() error {
	if _, err := c.nc.Write(stanza.AppendHeader(nil, c.cfg.Domain)); err != nil {
		return err
	}
	id, err := c.reader.ReadHeader()
	if err != nil {
		return fmt.Errorf("read the stream header: %w", err)
	}
	if id != "" { // a header without a stream ID is followed by a stream error, which is read below
		if _, err := c.nc.Write(stanza.Handshake(id, c.cfg.Secret).Append(nil)); err != nil {
			return err
		}
	}
	e, err := c.reader.Next()
	_, malformed := errors.AsType[*stanza.Error](err) // its text quotes the input
	if malformed || (err == nil && (e.Name != "handshake" || id == "")) {
		err = errors.New("expected a handshake but got another element; check that xmpp.server is the port for components")
	}
	return err
}

// input is one result of stanza.Reader.Next.
type input struct {
	element *stanza.Element
	size    int
	refusal *stanza.Error
	err     error // the stream has ended
}

// serve handles the XMPP stream until the stream ends or Disconnect is called. It then closes the connection and returns the reason.
func (c *conn) serve(ctx context.Context) error {
	ctx, c.abort = context.WithCancelCause(context.WithoutCancel(ctx))
	ctx = c.client.Start(ctx)
	c.client.Logger().Info("XMPP gateway connected", "user", c.cfg.User, "vhost", c.cfg.VHost)

	c.received = c.host.Broker.Config().Memory.Account(budget.Receiving, c.cfg.VHost)
	defer c.received.Close()
	inputs := make(chan input, max(min(readAhead, readAheadBytes/c.cfg.MaxStanzaSize), 1))
	var running sync.WaitGroup
	running.Go(func() { c.read(inputs) })
	stopping := make(chan error, 1)
	running.Go(func() { // forward a stop request to c.run, then abort after closeTimeout in case c.run is blocked
		select {
		case reason := <-c.stop:
			stopping <- reason
			wait.Sleep(ctx, closeTimeout)
			c.abort(reason)
		case <-ctx.Done():
		}
	})
	err := c.run(ctx, inputs, stopping)
	c.abort(err)
	c.close(context.WithoutCancel(ctx), err, inputs)
	running.Wait()
	return err
}

func (c *conn) read(inputs chan<- input) {
	defer close(inputs)
	for {
		e, err := c.reader.Next()
		if refusal, skipped := errors.AsType[*stanza.Error](err); skipped || err == nil {
			c.received.Charge(int64(c.reader.Size()))
			inputs <- input{element: e, size: c.reader.Size(), refusal: refusal}
			continue
		}
		if err == io.EOF {
			err = errors.New("the XMPP server closed the connection")
		}
		inputs <- input{err: err}
		return
	}
}

// run handles stanzas and returns the reason to disconnect. Before an orderly disconnect, it sends a final ping and handles stanzas until
// the reply arrives. The reply acknowledges all deliveries sent before the ping.
func (c *conn) run(ctx context.Context, inputs <-chan input, stopping <-chan error) (reason error) {
	if err := c.findSubscribers(ctx); err != nil {
		return err
	}
	ticks := time.Tick(tickInterval)
	c.pings.heardAt = time.Now()
	for !c.closing || !c.pings.idle() {
		c.pingIfNeeded()
		c.client.Flush()
		select {
		case in := <-inputs:
			if in.err != nil {
				return in.err
			}
			c.client.Received(in.size)
			c.handle(ctx, in)
			c.received.Release(int64(in.size))
			c.writer.AwaitRoom(ctx)
			c.pings.heardAt = time.Now()
		case <-c.wake:
			if c.client.TakeWake() {
				c.client.Attend(ctx)
			}
		case <-ticks:
			if err := c.keepAlive(len(inputs) > 0); err != nil {
				return err
			}
			c.retrySubscribers(ctx)
		case reason = <-stopping:
			c.closing, c.pings.wanted = true, true
			for _, s := range c.online {
				c.stopFeed(s)
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return reason
}

// close requeues the unacknowledged deliveries, reports the outcome of every publish, and closes the stream.
func (c *conn) close(ctx context.Context, reason error, inputs <-chan input) {
	c.encoder.closed.Store(true)
	ctx, cancel := context.WithTimeout(ctx, closeTimeout)
	defer cancel()
	if err := c.session.Shutdown(ctx, leader.Interrupt); err != nil {
		c.publishes.abandon(err)
	}
	c.client.Close()
	var last []byte
	if e, ok := errors.AsType[*stanza.StreamError](reason); ok && !e.Remote {
		last = e.Element().Append(nil)
	}
	timeout := time.AfterFunc(closeTimeout, func() { c.nc.Close() })
	defer timeout.Stop()
	written := c.writer.Close(output{encoded: append(last, stanza.Footer...)})
	for range inputs { // wait for the server to close its side, so that another node can connect
	}
	<-written
	c.nc.Close()
}

// send queues a stanza. Any goroutine may call it.
func (c *conn) send(e *stanza.Element) {
	encoded := e.Append(nil)
	if len(encoded) > c.cfg.MaxStanzaSize { // an oversized stanza might make the XMPP server close the stream
		c.client.Logger().Warn("XMPP response dropped: it is larger than xmpp.max_stanza_size", "to", e.Attr("to"), "bytes", len(encoded))
		return
	}
	c.writer.Send(output{encoded: encoded}, len(encoded))
}

// Blocked does nothing. During an alarm, the gateway refuses publishes instead of blocking.
func (c *conn) Blocked(string) {}

// Flush does nothing, because package core batches the acknowledgements.
func (c *conn) Flush() {}

// Attend rechecks vhost access after a permission change, and stops delivering to subscribers whose consumers the broker has canceled.
func (c *conn) Attend(_ context.Context, permissionsChanged bool) {
	if permissionsChanged {
		if err := c.client.Identity().VHostAccess(c.cfg.VHost); err != nil {
			c.client.Disconnect(core.Classify(err))
		}
	}
	for _, s := range c.online {
		if s.feed != nil && s.feed.cancelled.Load() {
			c.stopFeed(s)
		}
	}
}

func (c *conn) Interrupt() {
	wait.Signal(c.wake)
}

func (c *conn) Disconnect(reason *core.Error) {
	wait.TrySend(c.stop, error(reason)) // keep the first reason
}

func (c *conn) Status() core.Status { return c.writer.Status() }
