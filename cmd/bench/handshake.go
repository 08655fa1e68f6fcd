package bench

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

const (
	frameMaxWanted = 128 << 10
	heartbeatMax   = 60 * time.Second
)

// connect opens a connection and its channel. The name appears in the broker's list of connections.
func (r *run) connect(ctx context.Context, e endpoint, name string) (*conn, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, r.cfg.Timeout,
		fmt.Errorf("no response within %v; check the address, or raise --timeout", r.cfg.Timeout))
	defer cancel()
	c, err := r.open(ctx, e, name)
	if err != nil {
		err = cmp.Or(context.Cause(ctx), err)
		return nil, fmt.Errorf("cannot connect to %v: %w%s", e, err, remedy(err))
	}
	return c, nil
}

func (r *run) open(ctx context.Context, e endpoint, name string) (*conn, error) {
	socket, err := r.dial(ctx, "tcp", e.address())
	if err != nil {
		return nil, err
	}
	c := &conn{run: r, endpoint: e, socket: socket, stream: socket, writeLock: make(chan struct{}, 1), ended: make(chan struct{})}
	c.frames = wire.NewReader(c, frameMaxWanted)
	defer context.AfterFunc(ctx, c.abort)()
	heartbeat, err := c.handshake(name)
	if err != nil {
		c.abort()
		return nil, err
	}
	c.silenceMax = max(r.cfg.Timeout, 2*heartbeat)
	r.goroutines.Go(func() { c.sendHeartbeats(heartbeat / 2) })
	return c, nil
}

// remedy returns advice for the common reasons why a connection cannot be opened.
func remedy(err error) string {
	closed, _ := errors.AsType[*closeError](err)
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	_, notTLS := errors.AsType[tls.RecordHeaderError](err)
	switch {
	case closed != nil && closed.code == wire.AccessRefused:
		return "; check the user and password in the URL"
	case closed != nil && closed.code == wire.NotAllowed:
		return "; check the virtual host in the URL, and the user's permissions and limits"
	case untrusted:
		return "; check the host name, or pass the broker's certificate authority with --cacert"
	case notTLS:
		return "; check the port, or use amqp://"
	case errors.Is(err, syscall.ECONNREFUSED):
		return "; start the broker, or set --url"
	case errors.Is(err, syscall.EMFILE):
		return "; raise the limit with ulimit -n, or use fewer clients"
	}
	return ""
}

// handshake logs in and opens the channel. It returns the negotiated heartbeat timeout.
func (c *conn) handshake(name string) (time.Duration, error) {
	if err := c.startTLS(); err != nil {
		return 0, err
	}
	tune, err := c.login(name)
	if err != nil {
		return 0, err
	}
	heartbeat := uint16(min(max(c.run.cfg.Timeout/2, time.Second), heartbeatMax) / time.Second)
	heartbeat = min(heartbeat, cmp.Or(tune.Heartbeat, heartbeat))
	c.frameMax = min(frameMaxWanted, cmp.Or(tune.FrameMax, frameMaxWanted))
	if err := c.send(0, &wire.ConnectionTuneOk{ChannelMax: channelID, FrameMax: c.frameMax, Heartbeat: heartbeat}); err != nil {
		return 0, err
	}
	if _, err := call[*wire.ConnectionOpenOk](c, 0, &wire.ConnectionOpen{VirtualHost: c.endpoint.vhost}); err != nil {
		return 0, err
	}
	return time.Duration(heartbeat) * time.Second, c.openChannel()
}

func (c *conn) startTLS() error {
	if !c.endpoint.tls {
		return nil
	}
	config := cmp.Or(c.run.cfg.TLS, &tls.Config{}).Clone()
	config.ServerName = cmp.Or(config.ServerName, c.endpoint.host)
	stream := tls.Client(c.socket, config)
	c.stream = stream
	if err := stream.Handshake(); err != nil {
		return fmt.Errorf("TLS handshake failed: %w", err)
	}
	return nil
}

func (c *conn) login(name string) (*wire.ConnectionTune, error) {
	if err := c.write([]byte(wire.ProtocolHeader)); err != nil {
		return nil, err
	}
	start, err := expect[*wire.ConnectionStart](c)
	if err != nil {
		return nil, fmt.Errorf("no AMQP 0-9-1 greeting; check the port, and whether it needs amqp:// or amqps:// (%w)", err)
	}
	if !slices.Contains(strings.Fields(start.Mechanisms), "PLAIN") {
		return nil, fmt.Errorf("the broker offers only the login mechanisms %q; enable PLAIN", start.Mechanisms)
	}
	return call[*wire.ConnectionTune](c, 0, &wire.ConnectionStartOk{
		ClientProperties: wire.Table{
			"product":         "warren bench",
			"connection_name": "warren bench " + name,
			"capabilities": wire.Table{
				"authentication_failure_close": true, "basic.nack": true, "connection.blocked": true,
				"consumer_cancel_notify": true, "publisher_confirms": true,
			},
		},
		Mechanism: "PLAIN",
		Response:  []byte("\x00" + c.endpoint.user + "\x00" + c.endpoint.password),
		Locale:    "en_US",
	})
}

func (c *conn) openChannel() error {
	_, err := call[*wire.ChannelOpenOk](c, channelID, &wire.ChannelOpen{})
	return err
}
