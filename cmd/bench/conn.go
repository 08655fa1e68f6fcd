package bench

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/wire"
	streamclient "github.com/warrenmq/warren/internal/broker/stream/client"
	"github.com/warrenmq/warren/internal/stream/frame"
)

// channelID is the only channel that a connection uses.
const channelID = 1

var (
	errClosing = errors.New("the connection is closing")
	errClosed  = errors.New("the connection is closed") // the broker has sent connection.close-ok
)

// closeError is a channel.close or connection.close from the broker.
type closeError struct {
	scope string
	code  uint16
	text  string
}

func (e *closeError) Error() string {
	return fmt.Sprintf("the broker closed the %s: %d %q", e.scope, e.code, e.text)
}

// link is the part of a client's connection that does not depend on the protocol.
type link struct {
	run      *run
	endpoint endpoint
	closing  atomic.Bool   // set just before the client asks the broker to close the connection
	ended    chan struct{} // closed when reading has stopped
	// disconnect closes the connection while its read loop is running. It returns nil if the broker confirms that within the given time.
	disconnect func(wait time.Duration) error
}

// conn is an AMQP connection with one channel. Only one goroutine reads from it, but any goroutine may write.
type conn struct {
	*link
	socket   net.Conn // the raw connection; unlike a TLS connection, it never blocks in Close
	stream   net.Conn // the TLS connection, or the raw socket if TLS is off
	frameMax uint32

	writeLock chan struct{} // semaphore held during a write

	// The fields below belong to the goroutine that reads.
	frames       *wire.Reader
	idle         func()        // called after all buffered frames have been handled
	readAt       time.Duration // end time of the latest read, used as the arrival time of its frames
	silenceMax   time.Duration // how long the broker may stay silent; 0 during the handshake
	extendReadAt time.Duration
	blocked      bool
	readErr      error // the error that ended the read loop
}

// Read feeds the frame reader.
func (c *conn) Read(p []byte) (int, error) {
	if c.idle != nil {
		c.idle()
	}
	// Extend the read deadline only occasionally. Doing so on every read adds measurable cost per message.
	if c.silenceMax > 0 && c.readAt >= c.extendReadAt {
		c.extendReadAt = c.readAt + time.Second
		if err := c.stream.SetReadDeadline(time.Now().Add(c.silenceMax + time.Second)); err != nil {
			return 0, err
		}
	}
	n, err := c.stream.Read(p)
	c.readAt = c.run.now()
	return n, err
}

// readFrame returns the next frame, skipping heartbeats.
func (c *conn) readFrame() (wire.Frame, error) {
	for {
		f, err := c.frames.ReadFrame()
		switch {
		case err == nil && f.Type == wire.FrameHeartbeat:
		case err == nil:
			return f, nil
		case errors.Is(err, os.ErrDeadlineExceeded):
			return f, fmt.Errorf("no data or heartbeat from the broker for %v; check the broker, or raise --timeout", c.silenceMax)
		case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
			return f, fmt.Errorf("connection lost (%w); check the broker's log", err)
		default:
			return f, fmt.Errorf("connection lost: %w", err)
		}
	}
}

// parse decodes a method frame. If the broker sent the method unsolicited, parse handles it and returns a nil method.
func (c *conn) parse(f wire.Frame) (wire.Method, error) {
	if f.Type != wire.FrameMethod {
		return nil, fmt.Errorf("protocol error: expected a method, got a frame of type %d", f.Type)
	}
	method, err := wire.ParseMethod(f.Payload)
	if err != nil {
		return nil, fmt.Errorf("protocol error: %w", err)
	}
	switch m := method.(type) {
	case *wire.ConnectionClose:
		_ = c.send(0, &wire.ConnectionCloseOk{}) // ignore a write error, and report the broker's close reason instead
		return nil, &closeError{"connection", m.ReplyCode, m.ReplyText}
	case *wire.ChannelClose:
		_ = c.send(channelID, &wire.ChannelCloseOk{}) // ignore a write error, and report the broker's close reason instead
		return nil, &closeError{"channel", m.ReplyCode, m.ReplyText}
	case *wire.ConnectionCloseOk:
		return nil, errClosed
	case *wire.ConnectionBlocked:
		c.run.stats.blockedReason.Store(&m.Reason)
		c.run.stats.blockedTotal.Add(1)
		if !c.blocked {
			c.run.stats.blockedNow.Add(1)
		}
		c.blocked = true
	case *wire.ConnectionUnblocked:
		if c.blocked {
			c.run.stats.blockedNow.Add(-1)
		}
		c.blocked = false
	default:
		return method, nil
	}
	return nil, nil
}

func unexpected(m wire.Method) error {
	return fmt.Errorf("the broker sent %s, which is unexpected or not supported here", m.Name())
}

// expect reads the next AMQP method, which must have type M.
func expect[M wire.Method](c *conn) (reply M, err error) {
	for {
		f, err := c.readFrame()
		if err != nil {
			return reply, err
		}
		method, err := c.parse(f)
		if err != nil {
			return reply, err
		}
		if reply, ok := method.(M); ok {
			return reply, nil
		} else if method != nil {
			return reply, unexpected(method)
		}
	}
}

// call sends a request and waits up to Config.Timeout for the reply.
func call[M wire.Method](c *conn, channel uint16, request wire.Method) (reply M, err error) {
	timeout := time.AfterFunc(c.run.cfg.Timeout, c.abort)
	if err = c.send(channel, request); err == nil {
		reply, err = expect[M](c)
	}
	if !timeout.Stop() {
		return reply, fmt.Errorf("no reply to %s within %v; check the broker, or raise --timeout", request.Name(), c.run.cfg.Timeout)
	}
	return reply, err
}

// readContent reads the header and body frames of a message. It copies the start of the body to
// prefix, and returns the body's size.
func (c *conn) readContent(prefix []byte) (size uint64, err error) {
	f, err := c.readFrame()
	if err != nil {
		return 0, err
	}
	if f.Type != wire.FrameHeader {
		return 0, c.interruptedContent(f)
	}
	size = bodySize(f.Payload)
	for read := uint64(0); read < size; read += uint64(len(f.Payload)) {
		if f, err = c.readFrame(); err != nil {
			return 0, err
		}
		if f.Type != wire.FrameBody {
			return 0, c.interruptedContent(f)
		}
		prefix = prefix[copy(prefix, f.Payload):]
	}
	return size, nil
}

// interruptedContent returns the error for an unexpected frame in the middle of a message.
func (c *conn) interruptedContent(f wire.Frame) error {
	if f.Type == wire.FrameMethod {
		if _, err := c.parse(f); err != nil {
			return err
		}
	}
	return fmt.Errorf("protocol error: frame of type %d in the middle of a message", f.Type)
}

func (c *conn) send(channel uint16, m wire.Method) error {
	return c.write(wire.AppendMethodFrame(nil, channel, m))
}

// write writes complete frames. If the broker stops reading, the call blocks until the broker resumes or the socket is closed.
func (c *conn) write(frames []byte) error {
	c.writeLock <- struct{}{}
	defer func() { <-c.writeLock }()
	if c.closing.Load() {
		return errClosing
	}
	if _, err := c.stream.Write(frames); err != nil {
		return fmt.Errorf("connection lost: %w", err)
	}
	return nil
}

// sendHeartbeats sends heartbeats until the connection closes. Connection errors are left for the read loop to report.
func (c *conn) sendHeartbeats(interval time.Duration) {
	ticks := time.Tick(interval)
	for {
		select {
		case <-c.ended:
			return
		case <-ticks:
			if c.write(wire.AppendHeartbeat(nil)) != nil {
				return
			}
		}
	}
}

// serve runs the connection's read loop until it fails, then closes the socket and returns the error. During c.shutdown, serve returns nil
// instead, and leaves reporting the error to c.shutdown.
func (c *conn) serve(handle func(wire.Frame) error) error {
	defer close(c.ended)
	for c.readErr == nil {
		var f wire.Frame
		if f, c.readErr = c.readFrame(); c.readErr == nil {
			c.readErr = handle(f)
		}
	}
	c.abort()
	if c.idle != nil {
		c.idle()
	}
	if c.closing.Load() {
		return nil
	}
	return c.readErr
}

// shutdown closes a connection whose read loop is running. It returns nil if the broker sends connection.close-ok within the given time.
// That reply proves that the broker has processed all earlier frames.
func (c *conn) shutdown(wait time.Duration) error {
	timeout := time.AfterFunc(wait, c.abort)
	c.closing.Store(true)
	c.writeLock <- struct{}{}
	// Ignore a write error. The read loop reports the cause.
	_, _ = c.stream.Write(wire.AppendMethodFrame(nil, 0, &wire.ConnectionClose{ReplyCode: wire.ReplySuccess, ReplyText: "OK"}))
	<-c.writeLock
	<-c.ended
	switch inTime := timeout.Stop(); {
	case errors.Is(c.readErr, errClosed):
		return nil
	case !inTime:
		return fmt.Errorf("no reply to connection.close within %v", wait)
	}
	return c.readErr
}

// close closes a connection that has no read loop. All of its requests have completed, so a failure to close is
// harmless.
func (c *conn) close() {
	c.run.goroutines.Go(func() {
		_ = c.serve(func(f wire.Frame) error {
			_, err := c.parse(f)
			return err
		})
	})
	_ = c.shutdown(abortWait)
}

// abort closes the socket, which unblocks all reads and writes. It may be called repeatedly.
func (c *conn) abort() { _ = c.socket.Close() }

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
