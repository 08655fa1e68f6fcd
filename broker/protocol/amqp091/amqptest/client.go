package amqptest

import (
	"errors"
	"fmt"
	"io"
	"net"
	"reflect"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// ioTimeout limits each read and write.
const ioTimeout = time.Minute

// Client exchanges raw frames with a broker, and fails the test on an unexpected frame.
type Client struct {
	tb     testing.TB
	Conn   net.Conn
	frames *wire.Reader
	Start  *wire.ConnectionStart
	Tune   *wire.ConnectionTune
}

// Dial opens a socket and sends nothing.
func Dial(tb testing.TB, address string) *Client {
	tb.Helper()
	nc, err := net.Dial("tcp", address)
	if err != nil {
		tb.Fatal(err)
	}
	return NewClient(tb, nc)
}

// NewClient returns a client that uses nc. The connection is closed when the test ends.
func NewClient(tb testing.TB, nc net.Conn) *Client {
	tb.Cleanup(func() { nc.Close() })
	return &Client{tb: tb, Conn: nc, frames: wire.NewReader(nc, 1<<20)}
}

// Open connects, logs in as guest and opens vhost /.
func Open(tb testing.TB, address string) *Client {
	tb.Helper()
	c := Dial(tb, address)
	c.Login(DefaultStartOk())
	c.OpenVHost("/")
	return c
}

// DefaultStartOk returns a start-ok that logs in as guest and enables the broker's optional notifications.
func DefaultStartOk() *wire.ConnectionStartOk {
	return &wire.ConnectionStartOk{
		ClientProperties: wire.Table{"capabilities": wire.Table{"consumer_cancel_notify": true, "authentication_failure_close": true, "connection.blocked": true}},
		Mechanism:        "PLAIN", Response: []byte("\x00guest\x00guest"), Locale: "en_US",
	}
}

// Login performs the handshake up to connection.tune.
func (c *Client) Login(startOk *wire.ConnectionStartOk) {
	c.tb.Helper()
	c.Write([]byte(wire.ProtocolHeader))
	c.Start = Expect[*wire.ConnectionStart](c, 0)
	c.Send(0, startOk)
	c.Tune = Expect[*wire.ConnectionTune](c, 0)
}

// OpenVHost accepts the server's limits and opens a vhost.
func (c *Client) OpenVHost(vhost string) {
	c.tb.Helper()
	c.Send(0, &wire.ConnectionTuneOk{ChannelMax: c.Tune.ChannelMax, FrameMax: c.Tune.FrameMax})
	c.Send(0, &wire.ConnectionOpen{VirtualHost: vhost})
	Expect[*wire.ConnectionOpenOk](c, 0)
}

// Channel opens a channel.
func (c *Client) Channel(id uint16) {
	c.tb.Helper()
	c.Send(id, &wire.ChannelOpen{})
	Expect[*wire.ChannelOpenOk](c, id)
}

// Write sends raw bytes. It ignores errors, because the broker may already have closed the socket.
func (c *Client) Write(b []byte) {
	c.Conn.SetWriteDeadline(time.Now().Add(ioTimeout))
	c.Conn.Write(b)
}

// Send writes methods.
func (c *Client) Send(channel uint16, methods ...wire.Method) {
	var b []byte
	for _, m := range methods {
		b = wire.AppendMethodFrame(b, channel, m)
	}
	c.Write(b)
}

// Publish writes basic.publish with its content.
func (c *Client) Publish(channel uint16, m *wire.BasicPublish, p wire.Properties, body string) {
	c.tb.Helper()
	properties, err := p.Append(nil)
	if err != nil {
		c.tb.Fatal(err)
	}
	b := wire.AppendMethodFrame(nil, channel, m)
	c.Write(wire.AppendContent(b, channel, 131072, wire.ClassBasic, properties, []byte(body)))
}

// Frame reads the next frame, skipping heartbeats.
func (c *Client) Frame() (wire.Frame, error) {
	for {
		c.Conn.SetReadDeadline(time.Now().Add(ioTimeout))
		f, err := c.frames.ReadFrame()
		if err != nil || f.Type != wire.FrameHeartbeat {
			return f, err
		}
	}
}

// Method reads a method.
func (c *Client) Method() (channel uint16, m wire.Method) {
	c.tb.Helper()
	f, err := c.Frame()
	if err != nil {
		c.tb.Fatalf("read frame: %v", err)
	}
	if f.Type != wire.FrameMethod {
		c.tb.Fatalf("frame of type %d, want a method", f.Type)
	}
	if m, err = wire.ParseMethod(f.Payload); err != nil {
		c.tb.Fatalf("parse method: %v", err)
	}
	return f.Channel, m
}

// Expect reads the next method. The method must have type M and arrive on the given channel.
func Expect[M wire.Method](c *Client, channel uint16) M {
	c.tb.Helper()
	on, m := c.Method()
	want, ok := m.(M)
	if !ok || on != channel {
		c.tb.Fatalf("got %s on channel %d, want %v on channel %d", describe(m), on, reflect.TypeFor[M](), channel)
	}
	return want
}

// ExpectBoth reads two methods in either order: type A on the first channel and type B on the second.
func ExpectBoth[A, B wire.Method](c *Client, a, b uint16) (A, B) {
	c.tb.Helper()
	on, m := c.Method()
	if first, ok := m.(A); ok && on == a {
		return first, Expect[B](c, b)
	}
	second, ok := m.(B)
	if !ok || on != b {
		c.tb.Fatalf("got %s on channel %d, want %v on channel %d or %v on channel %d", describe(m), on, reflect.TypeFor[A](), a, reflect.TypeFor[B](), b)
	}
	return Expect[A](c, a), second
}

func describe(m wire.Method) string { return fmt.Sprintf("%s %+v", m.Name(), m) }

// Message reads the content that follows a method.
func (c *Client) Message() (wire.Properties, string) {
	c.tb.Helper()
	f, err := c.Frame()
	if err != nil {
		c.tb.Fatalf("read header: %v", err)
	}
	h, err := wire.ParseHeader(f.Payload)
	if f.Type != wire.FrameHeader || err != nil {
		c.tb.Fatalf("frame of type %d, want a header (%v)", f.Type, err)
	}
	p, err := wire.ParseAcceptedProperties(h.Properties)
	if err != nil {
		c.tb.Fatal(err)
	}
	var body []byte
	for uint64(len(body)) < h.BodySize {
		f, err := c.Frame()
		if err != nil || f.Type != wire.FrameBody {
			c.tb.Fatalf("frame of type %d, want a body (%v)", f.Type, err)
		}
		body = append(body, f.Payload...)
	}
	return p, string(body)
}

// Delivery reads a basic.deliver with its content.
func (c *Client) Delivery(channel uint16) (*wire.BasicDeliver, string) {
	c.tb.Helper()
	d := Expect[*wire.BasicDeliver](c, channel)
	_, body := c.Message()
	return d, body
}

// ExpectChannelClose reads channel.close and replies with close-ok.
func (c *Client) ExpectChannelClose(channel, code uint16, text string) *wire.ChannelClose {
	c.tb.Helper()
	m := Expect[*wire.ChannelClose](c, channel)
	if m.ReplyCode != code || m.ReplyText != text {
		c.tb.Fatalf("channel.close %d %q, want %d %q", m.ReplyCode, m.ReplyText, code, text)
	}
	c.Send(channel, &wire.ChannelCloseOk{})
	return m
}

// ExpectClose reads connection.close, replies, and waits for the socket to close.
func (c *Client) ExpectClose(code uint16, text string) *wire.ConnectionClose {
	c.tb.Helper()
	m := Expect[*wire.ConnectionClose](c, 0)
	if m.ReplyCode != code || m.ReplyText != text {
		c.tb.Fatalf("connection.close %d %q, want %d %q", m.ReplyCode, m.ReplyText, code, text)
	}
	c.Send(0, &wire.ConnectionCloseOk{})
	c.ExpectEOF()
	return m
}

// HangUp closes the client's side of a TCP connection, and waits until the server has closed its side.
func (c *Client) HangUp() {
	c.tb.Helper()
	if socket, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		if err := socket.CloseWrite(); err != nil {
			c.tb.Fatal(err)
		}
	}
	c.ExpectEOF()
}

// ExpectEOF waits until the other side has closed the socket.
func (c *Client) ExpectEOF() {
	c.tb.Helper()
	f, err := c.Frame()
	if err == nil {
		c.tb.Fatalf("frame of type %d, want a closed socket", f.Type)
	}
	_, network := errors.AsType[*net.OpError](err)
	closed := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.ErrClosedPipe)
	if !network && !closed {
		c.tb.Fatalf("read: %v, want a closed socket", err)
	}
	if ne, ok := errors.AsType[net.Error](err); ok && ne.Timeout() {
		c.tb.Fatal("timed out waiting for the socket to close")
	}
}

// Declare declares a queue and returns the response.
func (c *Client) Declare(channel uint16, m *wire.QueueDeclare) *wire.QueueDeclareOk {
	c.tb.Helper()
	c.Send(channel, m)
	return Expect[*wire.QueueDeclareOk](c, channel)
}

// Consume starts a consumer and returns its tag.
func (c *Client) Consume(channel uint16, m *wire.BasicConsume) string {
	c.tb.Helper()
	c.Send(channel, m)
	return Expect[*wire.BasicConsumeOk](c, channel).ConsumerTag
}

// Counts returns a queue's ready message count and consumer count, using a passive declare. When it returns, all earlier methods on the
// channel have been processed.
func (c *Client) Counts(channel uint16, name string) (ready, consumers uint32) {
	c.tb.Helper()
	ok := c.Declare(channel, &wire.QueueDeclare{Queue: name, Passive: true})
	return ok.MessageCount, ok.ConsumerCount
}
