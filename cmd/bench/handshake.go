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
	streamclient "github.com/warrenmq/warren/internal/stream/client"
	"github.com/warrenmq/warren/internal/stream/frame"
)

const (
	frameMaxWanted = 128 << 10
	heartbeatMax   = 60 * time.Second
)

// connect opens a connection and its channel. The name appears in the broker's list of connections.
func (r *run) connect(ctx context.Context, e endpoint, name string) (*conn, error) {
	timeout := cmp.Or(e.uri.ConnectTimeout(), r.cfg.Timeout)
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("no response within %v; check the address, or raise --timeout", timeout))
	defer cancel()
	c, err := r.open(ctx, e, name)
	if err != nil {
		err = cmp.Or(context.Cause(ctx), err)
		return nil, fmt.Errorf("cannot connect to %v: %w%s", e, err, remedy(err))
	}
	return c, nil
}

func (r *run) open(ctx context.Context, e endpoint, name string) (*conn, error) {
	socket, stream, err := amqpclient.OpenTransport(ctx, e.uri, amqpclient.Config{Dialer: amqpclient.DialFunc(r.dial), TLS: r.cfg.TLS})
	if err != nil {
		return nil, err
	}
	c := &conn{link: &link{run: r, endpoint: e, ended: make(chan struct{})}, socket: socket, stream: stream, writeLock: make(chan struct{}, 1)}
	c.disconnect = c.shutdown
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
	case amqpclient.HasCode(err, wire.AccessRefused), streamclient.HasCode(err, frame.AuthenticationFailed):
		return "; check the user and password in the URL"
	case amqpclient.HasCode(err, wire.NotAllowed), streamclient.HasCode(err, frame.VHostRefused):
		return "; check the virtual host in the URL, and the user's permissions and limits"
	case untrusted:
		return "; check the host name, or pass the broker's certificate authority with --cacert"
	case notTLS:
		return "; check the port, or use a URL without TLS"
	case errors.Is(err, syscall.ECONNREFUSED):
		return "; start the broker, or set --url"
	case errors.Is(err, syscall.EMFILE):
		return "; raise the limit with ulimit -n, or use fewer clients"
	}
	return ""
}

// handshake logs in and opens the channel. It returns the negotiated heartbeat timeout.
func (c *conn) handshake(name string) (heartbeat time.Duration, err error) {
	login := c.endpoint.uri.Login()
	login.Product, login.Name = "warren bench", "warren bench "+name
	login.Heartbeat = cmp.Or(login.Heartbeat, min(max(c.run.cfg.Timeout/2, time.Second), heartbeatMax).Truncate(time.Second))
	login.FrameMax, login.ChannelMax = min(cmp.Or(login.FrameMax, frameMaxWanted), frameMaxWanted), channelID
	if c.frameMax, heartbeat, err = login.Handshake(c.stream, c.frames); err != nil {
		return 0, err
	}
	return heartbeat, c.openChannel()
}

func (c *conn) openChannel() error {
	_, err := call[*wire.ChannelOpenOk](c, channelID, &wire.ChannelOpen{})
	return err
}
