package amqpclient

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// Dialer opens network connections. *net.Dialer is one.
type Dialer interface {
	DialContext(ctx context.Context, network, address string) (net.Conn, error)
}

// DialFunc is a function that is a Dialer.
type DialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// DialContext calls f.
func (f DialFunc) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	return f(ctx, network, address)
}

// LocalDialer connects to the AMQP 0-9-1 front end of this process.
type LocalDialer interface {
	DialLocal(ctx context.Context, r LocalRequest) (net.Conn, error)
}

// LocalRequest describes a connection for a URI without a host.
type LocalRequest struct {
	Name        string
	VHost       string
	User        string // "": the internal identity, which has all permissions in VHost and none elsewhere
	HasPassword bool   // the client logs in during the handshake
	TrustUserID bool
}

// Config holds the settings that are not part of a URI.
type Config struct {
	Dialer         Dialer      // nil: TCP
	Local          LocalDialer // nil: a URI without a host is refused
	Name           string      // shown in the server's list of connections
	TrustUserID    bool        // a local connection may publish with any user-id
	MessageSizeMax int         // the largest body that the server may send; 0: wire.BodySizeMax
	// UncheckedProperties delivers a 0-9-1 message whose properties cannot be decoded, instead of failing the connection.
	UncheckedProperties bool
	TLS                 *tls.Config // defaults for amqps, which the URI's parameters override
}

const (
	plain    = "PLAIN"
	amqPlain = "AMQPLAIN"
	external = "EXTERNAL"

	// frameMaxLimit caps the frame size that a server or URI can ask for.
	frameMaxLimit = 16 << 20
)

// Dial connects and logs in. ctx has no effect on the connection after Dial has returned. The caller must call Close or Abort.
func Dial(ctx context.Context, u URI, cfg Config) (*Conn, error) {
	timeout := cmp.Or(u.connectTimeout, defaultConnectTimeout)
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("no response within %v", timeout))
	defer cancel()
	c, err := dial(ctx, u, cfg)
	if err != nil {
		return nil, fmt.Errorf("cannot connect to %v: %w", u, cmp.Or(context.Cause(ctx), err))
	}
	c.running.Go(func() { c.fail(c.read()) })
	c.running.Go(func() {
		defer close(c.writerDone)
		if err := c.out.run(c.stream, c.heartbeat/2, c.done); err != nil {
			c.fail(err)
		}
	})
	return c, nil
}

func dial(ctx context.Context, u URI, cfg Config) (*Conn, error) {
	socket, stream, err := openTransport(ctx, u, cfg)
	if err != nil {
		return nil, err
	}
	c := newConn(socket, stream, cmp.Or(cfg.MessageSizeMax, wire.BodySizeMax))
	c.uncheckedProperties = cfg.UncheckedProperties
	stop := context.AfterFunc(ctx, func() { socket.Close() })
	err = c.handshake(u, cfg.Name)
	if !stop() {
		err = context.Cause(ctx)
	}
	if err != nil {
		socket.Close()
		return nil, err
	}
	return c, nil
}

// openTransport returns the socket, and the socket again or TLS on top of it.
func openTransport(ctx context.Context, u URI, cfg Config) (socket, stream net.Conn, err error) {
	if u.Local() {
		if cfg.Local == nil {
			return nil, nil, errors.New("the URI needs a host")
		}
		socket, err = cfg.Local.DialLocal(ctx, LocalRequest{
			Name: cfg.Name, VHost: u.VHost(), User: u.user, HasPassword: u.password != nil, TrustUserID: cfg.TrustUserID,
		})
		return socket, socket, err
	}
	var secured *tls.Config
	if u.secure {
		if secured, err = u.tls.config(cfg.TLS, u.host); err != nil {
			return nil, nil, err
		}
	}
	dialer := cfg.Dialer
	if dialer == nil {
		dialer = &net.Dialer{}
	}
	if socket, err = dialer.DialContext(ctx, "tcp", u.address()); err != nil || secured == nil {
		return socket, socket, err
	}
	return socket, tls.Client(socket, secured), nil
}

// handshake runs before the reader and the writer start.
func (c *Conn) handshake(u URI, name string) error {
	if secured, ok := c.stream.(*tls.Conn); ok {
		if err := secured.Handshake(); err != nil {
			return fmt.Errorf("TLS handshake failed: %w", err)
		}
	}
	start, err := exchange[*wire.ConnectionStart](c, []byte(wire.ProtocolHeader))
	if err != nil {
		// The error of a decoder would quote the bytes of whichever service listens on that port.
		if _, malformed := errors.AsType[*wire.Error](err); malformed {
			err = errors.New("unexpected response")
		}
		return fmt.Errorf("no AMQP 0-9-1 greeting (%w); check the port, and whether it needs amqp or amqps", err)
	}
	c.properties = start.ServerProperties
	startOk, err := login(u, name, strings.Fields(start.Mechanisms))
	if err != nil {
		return err
	}
	tune, err := exchange[*wire.ConnectionTune](c, wire.AppendMethodFrame(nil, 0, startOk))
	if err != nil {
		return fmt.Errorf("login failed: %w", err)
	}
	c.frameMax = min(cmp.Or(u.frameMax, tune.FrameMax, defaultFrameMax), cmp.Or(tune.FrameMax, frameMaxLimit), frameMaxLimit)
	if c.frameMax < wire.FrameMinSize {
		return protocolError("the server's frame_max %d is below the minimum of %d", tune.FrameMax, wire.FrameMinSize)
	}
	c.channelMax = min(cmp.Or(u.channelMax, math.MaxUint16), cmp.Or(tune.ChannelMax, math.MaxUint16))
	// Servers do not split a content header, even if it exceeds frame_max.
	c.frames.SetPayloadMax(frameMaxLimit)
	proposed := time.Duration(tune.Heartbeat) * time.Second
	heartbeat := min(cmp.Or(u.heartbeat, proposed), cmp.Or(proposed, u.heartbeat))
	frames := wire.AppendMethodFrame(nil, 0, &wire.ConnectionTuneOk{
		ChannelMax: c.channelMax, FrameMax: c.frameMax, Heartbeat: uint16(heartbeat / time.Second),
	})
	_, err = exchange[*wire.ConnectionOpenOk](c, wire.AppendMethodFrame(frames, 0, &wire.ConnectionOpen{VirtualHost: u.VHost()}))
	c.heartbeat = heartbeat
	return err
}

// login returns the response for the first of the URI's mechanisms that the server offers. As in RabbitMQ, the user
// and the password default to guest.
func login(u URI, name string, offered []string) (*wire.ConnectionStartOk, error) {
	wanted := strings.Fields(cmp.Or(u.mechanisms, plain+" "+amqPlain))
	i := slices.IndexFunc(wanted, func(m string) bool { return slices.Contains(offered, m) })
	if i < 0 {
		return nil, fmt.Errorf("the server offers the login mechanisms %.40q, but not %s; set auth_mechanism in the URI",
			offered[:min(len(offered), 8)], strings.Join(wanted, " or "))
	}
	m := &wire.ConnectionStartOk{Mechanism: wanted[i], Locale: "en_US", ClientProperties: wire.Table{
		"product": "Warren", "platform": "Go", "connection_name": name,
		"capabilities": wire.Table{
			"authentication_failure_close": true, "basic.nack": true, "connection.blocked": true,
			"consumer_cancel_notify": true, "exchange_exchange_bindings": true, "publisher_confirms": true,
		},
	}}
	user, password := cmp.Or(u.user, "guest"), *cmp.Or(u.password, new("guest"))
	switch m.Mechanism {
	case plain:
		m.Response = []byte("\x00" + user + "\x00" + password)
	case amqPlain:
		table, err := wire.AppendTable(nil, wire.Table{"LOGIN": user, "PASSWORD": password})
		if err != nil {
			return nil, err
		}
		m.Response = table[4:] // without its length
	}
	return m, nil
}

// exchange writes frames and reads the next method, which must be an M.
func exchange[M wire.Method](c *Conn, frames []byte) (reply M, err error) {
	if _, err := c.stream.Write(frames); err != nil {
		return reply, fmt.Errorf("connection lost: %w", err)
	}
	f, err := c.readFrame()
	if err != nil {
		return reply, err
	}
	m, err := parseMethod(f)
	if err != nil {
		return reply, err
	}
	switch m := m.(type) {
	case M:
		return m, nil
	case *wire.ConnectionClose:
		_, _ = c.stream.Write(wire.AppendMethodFrame(nil, 0, &wire.ConnectionCloseOk{})) // the server's reason matters more
		return reply, &Error{Code: m.ReplyCode, Text: m.ReplyText, Connection: true}
	}
	return reply, protocolError("unexpected %s", m.Name())
}
