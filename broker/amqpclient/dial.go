package amqpclient

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/budget"
)

// Dialer opens network connections. It is implemented by *net.Dialer.
type Dialer interface {
	DialContext(ctx context.Context, network, address string) (net.Conn, error)
}

// DialFunc adapts a function to the Dialer interface.
type DialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// DialContext calls f.
func (f DialFunc) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	return f(ctx, network, address)
}

// LocalDialer connects to the AMQP 0-9-1 front end of this process.
type LocalDialer interface {
	DialLocal(ctx context.Context, r LocalRequest) (net.Conn, error)
}

// LocalRequest describes a connection to the broker in this process, which a URI requests by omitting the host.
type LocalRequest struct {
	Name        string
	VHost       string
	User        string // "" means the internal identity, which has full access to VHost only
	HasPassword bool   // the URI has a password, which the client sends during the handshake
	TrustUserID bool
}

// Config holds the settings that are not part of a URI.
type Config struct {
	Dialer         Dialer      // nil: TCP
	Local          LocalDialer // dials URIs without a host; if nil, such URIs are refused
	Name           string      // shown in the server's list of connections
	LinkName       string      // the name of an AMQP 1.0 link; "": random
	AppendTimes    bool        // asks Warren to add the append time to each delivery from a stream
	TrustUserID    bool        // lets a local connection publish with any user-id property
	MessageSizeMax int         // the largest body that the server may send; 0: wire.BodySizeMax
	// UncheckedProperties allows 0-9-1 deliveries with malformed properties. By default, they fail the connection.
	UncheckedProperties bool
	TLS                 *tls.Config // default settings for amqps; URI parameters override them
	TLS10               *tls.Config // if set, replaces TLS for AMQP 1.0
	// TLSCheck and TLSCheck10 are the checks that tlsfiles.Client.Load returned with TLS and TLS10. They are optional.
	TLSCheck, TLSCheck10 *tlsfiles.PeerCheck
	// Certificates, if set, replaces the four fields above in every function but OpenTransport.
	Certificates *Certificates
	// Memory is an optional budget for deliveries. The reader waits for room in it, and charges the local virtual host MemoryVHost.
	Memory      *budget.Budget
	MemoryVHost string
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
		return nil, fmt.Errorf("cannot connect to %v: %w", u, u.hideIn(cmp.Or(context.Cause(ctx), err)))
	}
	c.memory = newInboxMemory(cfg)
	c.running.Go(func() { c.fail(c.read()) })
	c.running.Go(func() {
		defer close(c.writerDone)
		if err := c.out.run(c.stream, c.heartbeat/2, c.done); err != nil {
			c.fail(err)
		}
	})
	return c, nil
}

func dial(ctx context.Context, u URI, cfg Config) (_ *Conn, err error) {
	files, err := cfg.Certificates.prepare(&u, &cfg, false)
	if err != nil {
		return nil, err
	}
	defer func() { files.afterDial(err) }()
	socket, stream, err := OpenTransport(ctx, u, cfg)
	if err != nil {
		return nil, err
	}
	c := newConn(socket, stream, cmp.Or(cfg.MessageSizeMax, wire.BodySizeMax))
	c.uncheckedProperties = cfg.UncheckedProperties
	stop := context.AfterFunc(ctx, func() { socket.Close() })
	// As in RabbitMQ, the user and the password default to guest.
	login := u.Login()
	login.Product, login.Name, login.User, login.Password = "Warren", cfg.Name, cmp.Or(u.user, "guest"), *cmp.Or(u.password, new("guest"))
	login.appendTimes = cfg.AppendTimes
	err = c.handshake(login)
	if !stop() {
		err = context.Cause(ctx)
	}
	if err != nil {
		socket.Close()
		return nil, err
	}
	files.releaseWhen(c.done, &c.running)
	return c, nil
}

// OpenTransport connects without logging in. It returns the raw socket and the stream to use, which is the socket itself or a TLS
// connection on it.
func OpenTransport(ctx context.Context, u URI, cfg Config) (socket, stream net.Conn, err error) {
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
		if secured, err = u.tls.config(cfg.TLS, cfg.TLSCheck, u.host); err != nil {
			return nil, nil, err
		}
	}
	dialer := cfg.Dialer
	if dialer == nil {
		dialer = &net.Dialer{}
	}
	socket, err = dialer.DialContext(ctx, "tcp", u.address())
	if err != nil {
		return nil, nil, u.hideIn(err)
	}
	if secured == nil {
		return socket, socket, nil
	}
	return socket, tls.Client(socket, secured), nil
}
