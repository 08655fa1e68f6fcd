package bench

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/warrenmq/warren/broker/amqpclient"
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

// remedy returns advice on fixing a common connection error.
func remedy(err error) string {
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	_, notTLS := errors.AsType[tls.RecordHeaderError](err)
	switch {
	case amqpclient.HasCode(err, wire.AccessRefused):
		return "; check the user and password in the URL"
	case amqpclient.HasCode(err, wire.NotAllowed):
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
func (c *conn) handshake(name string) (heartbeat time.Duration, err error) {
	e := c.endpoint
	if e.tls {
		config := cmp.Or(c.run.cfg.TLS, &tls.Config{}).Clone()
		config.ServerName = cmp.Or(config.ServerName, e.host)
		c.stream = tls.Client(c.socket, config)
	}
	login := amqpclient.Login{
		Product: "warren bench", Name: "warren bench " + name, User: e.user, Password: e.password, VHost: e.vhost,
		Heartbeat: min(max(c.run.cfg.Timeout/2, time.Second), heartbeatMax).Truncate(time.Second),
		FrameMax:  frameMaxWanted, ChannelMax: channelID,
	}
	if c.frameMax, heartbeat, err = login.Handshake(c.stream, c.frames); err != nil {
		return 0, err
	}
	return heartbeat, c.openChannel()
}

func (c *conn) openChannel() error {
	_, err := call[*wire.ChannelOpenOk](c, channelID, &wire.ChannelOpen{})
	return err
}
