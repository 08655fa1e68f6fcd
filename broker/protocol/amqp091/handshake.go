package amqp091

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/wait"
)

// handshake runs the connection handshake, from the protocol header until connection.open-ok is queued. It runs entirely on the reader goroutine and
// enforces the initial frame size limit and the login deadline. If it fails, it sends the reason to the client.
func (c *conn) handshake(ctx context.Context, socket *listener.Conn, greeting [8]byte) error {
	if g := wire.ParseGreeting(greeting); g != wire.GreetingAMQP091 {
		err := c.writeNow([]byte(g.Refusal()))
		cause := g.String()
		if wrong := listener.WrongProtocol(greeting[:], "AMQP"); wrong != nil {
			cause = wrong.Error()
		}
		return errors.Join(fmt.Errorf("unsupported protocol header: %s", cause), err)
	}
	err := c.negotiate(ctx, socket)
	e, refused := errors.AsType[*wire.Error](err)
	if !refused {
		return err
	}
	if c.client.Identity() == nil { // a malformed connection.start-ok holds the password
		e = e.WithoutInput()
		err = e
	}
	if err := c.writeRefusal(e); err == nil {
		c.awaitCloseOk()
	}
	return err
}

func (c *conn) negotiate(ctx context.Context, socket *listener.Conn) error {
	c.awaitClient()
	if err := c.writeMethod(&wire.ConnectionStart{
		VersionMajor: 0, VersionMinor: 9,
		ServerProperties: c.serverProperties(),
		Mechanisms:       strings.Join(c.limits.Authenticator.Offer(auth.Attempt{Peer: socket.RemoteAddr(), TLS: socket.TLS}), " "),
		Locales:          "en_US",
	}); err != nil {
		return err
	}
	startOk, err := await[*wire.ConnectionStartOk](c, "starting")
	if err != nil {
		return err
	}
	if err := c.login(ctx, socket, startOk); err != nil {
		return err
	}
	if err := c.tune(); err != nil {
		return err
	}
	c.awaitClient()
	open, err := await[*wire.ConnectionOpen](c, "opening")
	if err != nil {
		return err
	}
	socket.AwaitServer()
	if err := c.client.Open(ctx, open.VirtualHost); err != nil {
		c.awaitClient() // the client must now acknowledge the refusal
		return causedBy(open, err)
	}
	socket.LoggedIn()
	// The writer goroutine starts after the connection is registered, so a client that receives open-ok can already list or close it.
	c.send(0, &wire.ConnectionOpenOk{})
	return nil
}

// awaitClient records that the client must act next. It postpones the deadline by the time that the client has waited for this node.
func (c *conn) awaitClient() {
	c.socket.AwaitClient()
	c.handshakeEnd = c.socket.LoginDeadline()
}

// capabilities lists the protocol extensions that the server advertises in connection.start.
var capabilities = [...]string{
	"publisher_confirms", "exchange_exchange_bindings", "basic.nack", "consumer_cancel_notify", "connection.blocked",
	"consumer_priorities", "authentication_failure_close", "per_consumer_qos", "direct_reply_to",
}

func (c *conn) serverProperties() wire.Table {
	supported := make(wire.Table, len(capabilities))
	for _, name := range capabilities {
		supported[name] = true
	}
	name := c.cfg.ClusterName
	c.limits.Definitions.View(func(t *topology.Topology) { name = t.ClusterName(name) })
	return wire.Table{
		"product":      c.cfg.Product,
		"version":      c.cfg.Version,
		"platform":     c.cfg.Platform,
		"copyright":    "Copyright (c) the Warren authors",
		"information":  c.cfg.Information,
		"cluster_name": name,
		"capabilities": supported,
	}
}

// await reads the next method, which must have type M.
func await[M wire.Method](c *conn, state string) (M, error) {
	var none M
	for {
		f, err := c.frames.ReadFrame()
		switch {
		case err != nil:
			return none, fmt.Errorf("connection %s: %w", state, err)
		case f.Type == wire.FrameHeartbeat:
			continue
		case f.Channel != 0 || f.Type != wire.FrameMethod:
			return none, f.Unexpected()
		}
		m, err := wire.ParseMethod(f.Payload)
		if err != nil {
			return none, fmt.Errorf("connection %s: %w", state, err)
		}
		if m, ok := m.(M); ok {
			return m, nil
		}
		return none, causedBy(m, protocolError(wire.ChannelError, "unexpected method in connection state %s", state))
	}
}

func (c *conn) login(ctx context.Context, socket *listener.Conn, m *wire.ConnectionStartOk) error {
	supported, _ := m.ClientProperties["capabilities"].(wire.Table)
	c.cancelNotify, _ = supported["consumer_cancel_notify"].(bool)
	c.blockedNotify, _ = supported["connection.blocked"].(bool)
	info := &c.client.Info
	info.ClientProperties, info.Mechanism = m.ClientProperties, m.Mechanism
	socket.AwaitServer()
	err := c.client.Login(ctx, auth.Attempt{Protocol: info.ProtocolLabel, Mechanism: m.Mechanism, Response: m.Response, Peer: info.Peer, TLS: info.TLS})
	c.awaitClient()
	if !errors.Is(err, auth.ErrRefused) {
		return causedBy(m, err)
	}
	defer socket.BeginPenalty()()
	notify, _ := supported["authentication_failure_close"].(bool)
	return errors.Join(fmt.Errorf("login refused: %w", err), c.refuseLogin(ctx, m.Mechanism, notify))
}

// refuseLogin keeps the socket open for LoginPenalty after a failed login, to slow down password guessing. If notify is set, it sends
// connection.close first, as RabbitMQ does, because some clients would time out if the response came after the delay.
func (c *conn) refuseLogin(ctx context.Context, mechanism string, notify bool) (err error) {
	penaltyEnd := time.Now().Add(c.limits.LoginPenalty)
	if notify {
		if err = c.writeRefusal(&wire.Error{
			Code: wire.AccessRefused,
			Text: "Login was refused using authentication mechanism " + mechanism + ". For details see the broker logfile.",
		}); err == nil {
			c.handshakeEnd = penaltyEnd
			c.awaitCloseOk()
		}
	}
	wait.Sleep(ctx, time.Until(penaltyEnd))
	return err
}

// refusalTimeout is the minimum time allowed for writing the connection.close that rejects a handshake.
const refusalTimeout = time.Second

// writeRefusal sends connection.close, even if the handshake deadline has just passed.
func (c *conn) writeRefusal(e *wire.Error) error {
	if earliest := time.Now().Add(refusalTimeout); c.handshakeEnd.Before(earliest) {
		c.handshakeEnd = earliest
	}
	_, m := e.Close(0)
	return c.writeMethod(m)
}

// awaitCloseOk reads until the client responds to connection.close or the handshake times out.
func (c *conn) awaitCloseOk() {
	for {
		f, err := c.frames.ReadFrame()
		if _, malformed := errors.AsType[*wire.Error](err); malformed {
			c.drain()
		}
		if err != nil {
			return
		}
		if closed, err := c.whileClosing(f); closed || err != nil {
			return
		}
	}
}

// tune negotiates the connection's limits. The client may lower the proposed limits. It also chooses the heartbeat interval.
func (c *conn) tune() error {
	if err := c.writeMethod(&wire.ConnectionTune{
		ChannelMax: c.cfg.ChannelMax,
		FrameMax:   c.cfg.FrameMax,
		Heartbeat:  uint16(max(c.cfg.Heartbeat, 0) / time.Second),
	}); err != nil {
		return err
	}
	m, err := await[*wire.ConnectionTuneOk](c, "tuning")
	if err != nil {
		return err
	}
	refused := func(format string, args ...any) error {
		return causedBy(m, protocolError(wire.NotAllowed, format, args...))
	}
	const lower = "negotiated frame_max = %d is lower than the minimum allowed value (%d)"
	const higher = "negotiated %s = %d%s is higher than the maximum allowed value (%d)"
	switch {
	case m.FrameMax != 0 && m.FrameMax < wire.FrameMinSize:
		return refused(lower, m.FrameMax, wire.FrameMinSize)
	case m.FrameMax == 0 || m.FrameMax > c.cfg.FrameMax:
		return refused(higher, "frame_max", m.FrameMax, "", c.cfg.FrameMax)
	case m.ChannelMax == 0:
		return refused(higher, "channel_max", 0, " (no limit)", c.cfg.ChannelMax)
	case m.ChannelMax > c.cfg.ChannelMax:
		return refused(higher, "channel_max", m.ChannelMax, "", c.cfg.ChannelMax)
	}
	info := &c.client.Info
	info.ChannelMax, info.FrameMax, info.Heartbeat = m.ChannelMax, m.FrameMax, time.Duration(m.Heartbeat)*time.Second
	c.frames.SetPayloadMax(m.FrameMax - wire.FrameOverhead)
	return nil
}

func (c *conn) writeMethod(m wire.Method) error { return c.writeNow(wire.AppendMethodFrame(nil, 0, m)) }

// writeNow writes directly to the socket. It is used during the handshake, before the writer goroutine starts.
func (c *conn) writeNow(b []byte) error {
	if err := c.nc.SetWriteDeadline(c.handshakeEnd); err != nil {
		return err
	}
	if _, err := c.nc.Write(b); err != nil {
		return fmt.Errorf("write to the client during the handshake: %w", err)
	}
	return nil
}
