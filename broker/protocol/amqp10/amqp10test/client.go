// Package amqp10test provides an AMQP 1.0 client that gives tests control over every frame. The client works over any net.Conn and supports
// virtual time. Its methods fail the test on an unexpected frame, and must be called from the test's goroutine.
package amqp10test

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"math"
	"net"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/internal/xmaps"
)

// timeout limits the wait for a frame.
const timeout = 2 * time.Minute

// Window is the incoming window of the sessions that Begin opens.
const Window = 1 << 20

// Frame is a frame from the server.
type Frame struct {
	Channel uint16
	Body    wire10.Performative // nil for a heartbeat
	Payload []byte
}

func (f Frame) String() string {
	var reason *wire10.Error
	switch p := f.Body.(type) {
	case *wire10.Detach:
		reason = p.Error
	case *wire10.End:
		reason = p.Error
	case *wire10.Close:
		reason = p.Error
	}
	if reason != nil {
		return fmt.Sprintf("%T on channel %d: %v", f.Body, f.Channel, reason)
	}
	return fmt.Sprintf("%T%+v on channel %d", f.Body, f.Body, f.Channel)
}

// Client is one connection.
type Client struct {
	Conn net.Conn
	// Channel selects the session used by the link methods. Begin sets it.
	Channel uint16
	// Heartbeats counts the empty frames that Next has skipped.
	Heartbeats int

	t        testing.TB
	in       *bufio.Reader
	frames   *wire10.Reader
	sessions map[uint16]*counters
}

type counters struct{ sent, received, deliveries uint32 }

// New returns a client that has sent nothing yet. The connection is closed when the test ends.
func New(t testing.TB, conn net.Conn) *Client {
	t.Cleanup(func() { conn.Close() })
	in := bufio.NewReader(conn)
	return &Client{Conn: conn, t: t, in: in, frames: wire10.NewReader(in, 64<<20), sessions: make(map[uint16]*counters)}
}

func (c *Client) session(channel uint16) *counters {
	return xmaps.GetOrNew(&c.sessions, channel)
}

// Write sends raw bytes.
func (c *Client) Write(b []byte) {
	c.t.Helper()
	if _, err := c.Conn.Write(b); err != nil {
		c.t.Fatalf("write: %v", err)
	}
}

// Send sends one frame.
func (c *Client) Send(channel uint16, p wire10.Performative, payload ...[]byte) {
	c.t.Helper()
	if _, ok := p.(*wire10.Transfer); ok {
		c.session(channel).sent++
	}
	c.Write(wire10.AppendFrame(nil, channel, p, payload...))
}

// Read returns the next frame, even if it is a heartbeat. It returns an error if no frame arrives within the limit.
func (c *Client) Read(limit time.Duration) (Frame, error) {
	_ = c.Conn.SetReadDeadline(time.Now().Add(limit)) // ignore the error: if the connection is closed, the read below fails too
	if _, err := c.in.Peek(1); err != nil {
		return Frame{}, err
	}
	raw, err := c.frames.Next()
	f := Frame{Channel: raw.Channel}
	if err != nil || len(raw.Body) == 0 {
		return f, err
	}
	f.Body, f.Payload, err = wire10.Decode(append([]byte(nil), raw.Body...))
	if _, ok := f.Body.(*wire10.Transfer); ok {
		c.session(f.Channel).received++
	}
	return f, err
}

// Next returns the next frame that is not a heartbeat.
func (c *Client) Next() Frame {
	c.t.Helper()
	for ; ; c.Heartbeats++ {
		f, err := c.Read(timeout)
		if err != nil {
			c.t.Fatalf("read: %v", err)
		}
		if f.Body != nil {
			return f
		}
	}
}

// Expect returns the next performative, which must be a P.
func Expect[P wire10.Performative](c *Client) P {
	c.t.Helper()
	f := c.Next()
	p, ok := f.Body.(P)
	if !ok {
		c.t.Fatalf("got %v, want %T", f, p)
	}
	return p
}

// ExpectNothing waits one second, and fails the test if a frame arrives or the connection closes. Use it in virtual time.
func (c *Client) ExpectNothing() {
	c.t.Helper()
	f, err := c.Read(time.Second)
	if e, ok := err.(net.Error); !ok || !e.Timeout() {
		c.t.Fatalf("got %v, error %v; want a silent connection", f, err)
	}
}

// ExpectEOF fails unless the server closes the socket without another frame.
func (c *Client) ExpectEOF() {
	c.t.Helper()
	if f, err := c.Read(timeout); err != io.EOF {
		c.t.Fatalf("got %v, error %v; want the end of the connection", f, err)
	}
}

// Header sends a protocol header and returns the server's.
func (c *Client) Header(header string) string {
	c.t.Helper()
	c.Write([]byte(header))
	got := make([]byte, len(wire10.HeaderAMQP))
	_ = c.Conn.SetReadDeadline(time.Now().Add(timeout)) // ignore the error: if the connection is closed, the read below fails too
	if _, err := io.ReadFull(c.in, got); err != nil {
		c.t.Fatalf("read protocol header: %v", err)
	}
	return string(got)
}

// TryLogin runs SASL PLAIN and returns the outcome.
func (c *Client) TryLogin(user, password string) wire10.SASLCode {
	c.t.Helper()
	if got := c.Header(wire10.HeaderSASL); got != wire10.HeaderSASL {
		c.t.Fatalf("protocol header %q, want that of SASL", got)
	}
	Expect[*wire10.SASLMechanisms](c)
	c.Send(0, &wire10.SASLInit{Mechanism: "PLAIN", InitialResponse: []byte("\x00" + user + "\x00" + password)})
	return Expect[*wire10.SASLOutcome](c).Result
}

// Login runs SASL PLAIN and exchanges the AMQP headers.
func (c *Client) Login(user, password string) {
	c.t.Helper()
	if result := c.TryLogin(user, password); result != wire10.SASLOK {
		c.t.Fatalf("SASL outcome %d", result)
	}
	if got := c.Header(wire10.HeaderAMQP); got != wire10.HeaderAMQP {
		c.t.Fatalf("protocol header %q, want that of AMQP 1.0", got)
	}
}

// Open sends an open frame and returns the server's open frame. A ChannelMax of 0 means the maximum.
func (c *Client) Open(open *wire10.Open) *wire10.Open {
	c.t.Helper()
	o := *open
	o.ChannelMax = cmp.Or(o.ChannelMax, math.MaxUint16)
	c.Send(0, &o)
	return Expect[*wire10.Open](c)
}

// Begin starts a session and selects it for the link methods.
func (c *Client) Begin(channel uint16) *wire10.Begin {
	c.t.Helper()
	c.Channel, c.sessions[channel] = channel, nil
	c.Send(channel, &wire10.Begin{IncomingWindow: Window, OutgoingWindow: Window, HandleMax: math.MaxUint32})
	return Expect[*wire10.Begin](c)
}

// Connect logs in as guest, opens the connection and begins a session on channel 0.
func (c *Client) Connect() *Client {
	c.t.Helper()
	c.Login("guest", "guest")
	c.Open(&wire10.Open{ContainerID: "test"})
	c.Begin(0)
	return c
}

// Close closes the connection. The server's next frame must be a close frame without an error.
func (c *Client) Close() {
	c.t.Helper()
	c.Send(0, &wire10.Close{})
	if e := Expect[*wire10.Close](c).Error; e != nil {
		c.t.Fatalf("close: %v", e)
	}
}

// SenderAttach returns the attach frame for a sending link. An empty address selects the anonymous relay.
func SenderAttach(handle uint32, address string) *wire10.Attach {
	return &wire10.Attach{
		Name: fmt.Sprint("sender-", handle), Handle: handle, Role: wire10.Sender, SenderSettleMode: wire10.SenderMixed,
		Source: &wire10.Source{}, Target: &wire10.Target{Address: wire10.Optional[string]{Value: address, Set: address != ""}},
		InitialDeliveryCount: wire10.Some[uint32](0),
	}
}

// AttachSender attaches a sending link and returns the link's credit.
func (c *Client) AttachSender(handle uint32, address string) uint32 {
	c.t.Helper()
	c.Send(c.Channel, SenderAttach(handle, address))
	Expect[*wire10.Attach](c)
	return Expect[*wire10.Flow](c).LinkCredit.Value
}

// AttachReceiver attaches a receiving link for unsettled messages and returns the server's attach frame. If that frame has no source, a
// detach frame follows.
func (c *Client) AttachReceiver(handle uint32, source *wire10.Source) *wire10.Attach {
	c.t.Helper()
	c.Send(c.Channel, &wire10.Attach{Name: fmt.Sprint("receiver-", handle), Handle: handle, Role: wire10.Receiver, Source: source, Target: &wire10.Target{}})
	return Expect[*wire10.Attach](c)
}

// Flow returns a flow frame that carries the session's state and renews the session window.
func (c *Client) Flow() *wire10.Flow {
	s := c.session(c.Channel)
	return &wire10.Flow{NextIncomingID: wire10.Some(s.received), IncomingWindow: Window, NextOutgoingID: s.sent, OutgoingWindow: Window}
}

// Credit sets the credit of a receiving link.
func (c *Client) Credit(handle, deliveryCount, credit uint32) {
	c.t.Helper()
	f := c.Flow()
	f.Handle, f.DeliveryCount, f.LinkCredit = wire10.Some(handle), wire10.Some(deliveryCount), wire10.Some(credit)
	c.Send(c.Channel, f)
}

// Transfer returns the first transfer of the session's next delivery.
func (c *Client) Transfer(handle uint32) *wire10.Transfer {
	s := c.session(c.Channel)
	s.deliveries++
	return &wire10.Transfer{
		Handle: handle, DeliveryID: wire10.Some(s.deliveries - 1), DeliveryTag: fmt.Append(nil, s.deliveries-1), MessageFormat: wire10.Some[uint32](0),
	}
}

// Publish sends an unsettled message in one frame, and returns its delivery ID.
func (c *Client) Publish(handle uint32, message []byte) uint32 {
	c.t.Helper()
	t := c.Transfer(handle)
	c.Send(c.Channel, t, message)
	return t.DeliveryID.Value
}

// Data returns a message that consists of one data section.
func Data(body string) []byte {
	return wire10.AppendBinary(wire10.AppendDescriptor(nil, wire10.CodeData), body)
}
