package direct

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/wire"
)

// Client is a connection with one channel, for one goroutine. It is of no more use after an error.
type Client struct {
	nc       net.Conn
	frames   *wire.Reader
	frameMax uint32
	forget   func() bool // the context that it lives with
	confirms bool
}

// Closed is the broker's reason to end the channel or the connection.
type Closed struct {
	Code uint16
	Text string // "NOT_FOUND - no queue 'q' in vhost '/'"
}

func (c *Closed) Error() string { return fmt.Sprintf("%d %s", c.Code, c.Text) }

// Message is one that was taken out of a queue, or is to be published.
type Message struct {
	Exchange, RoutingKey string
	Properties           []byte // as on the wire
	Body                 []byte

	// Of one that was taken.
	Tag         uint64
	Redelivered bool
	Remaining   uint32 // ready messages left
}

const (
	channel = 1
	// partingTime is how long the broker may take to answer a client that leaves.
	partingTime = 2 * time.Second
)

// Open connects id, who came from an address, to a vhost. The client ends with ctx.
func (d *Door) Open(ctx context.Context, id *auth.Identity, from, vhost string) (*Client, error) {
	nc, err := d.enter(ctx, id, from)
	if err != nil {
		return nil, fmt.Errorf("direct connection: %w", err)
	}
	c := &Client{nc: nc, frames: wire.NewReader(nc, wire.FrameMinSize)}
	c.forget = context.AfterFunc(ctx, func() { nc.Close() })
	if err := c.shakeHands(vhost); err != nil {
		c.abort()
		return nil, errors.Join(err, ctx.Err())
	}
	return c, nil
}

func (c *Client) shakeHands(vhost string) error {
	if _, err := c.nc.Write([]byte(wire.ProtocolHeader)); err != nil {
		return err
	}
	if _, err := answer[*wire.ConnectionStart](c); err != nil {
		return err
	}
	able := wire.Table{"authentication_failure_close": true}
	if err := c.send(0, &wire.ConnectionStartOk{Mechanism: mechanism, Locale: "en_US", ClientProperties: wire.Table{"capabilities": able}}); err != nil {
		return err
	}
	tune, err := answer[*wire.ConnectionTune](c)
	if err != nil {
		return err
	}
	c.frameMax = tune.FrameMax
	c.frames.SetPayloadMax(math.MaxInt32) // the headers that the broker adds can outgrow frame_max
	if err := c.send(0, &wire.ConnectionTuneOk{ChannelMax: 1, FrameMax: tune.FrameMax}); err != nil {
		return err
	}
	if err := c.send(0, &wire.ConnectionOpen{VirtualHost: vhost}); err != nil {
		return err
	}
	if _, err := answer[*wire.ConnectionOpenOk](c); err != nil {
		return err
	}
	_, err = ask[*wire.ChannelOpenOk](c, &wire.ChannelOpen{})
	return err
}

// Close leaves in good order: what it held is requeued when Close returns.
func (c *Client) Close() {
	defer c.abort()
	if c.nc.SetDeadline(time.Now().Add(partingTime)) != nil {
		return
	}
	if c.send(0, &wire.ConnectionClose{ReplyCode: 200, ReplyText: "Goodbye"}) == nil {
		for {
			if _, _, err := c.next(); err != nil {
				return
			}
		}
	}
}

func (c *Client) abort() {
	c.forget()
	c.nc.Close()
}

// Get takes the next message of a queue; ok is false when none is ready.
func (c *Client) Get(queue string, noAck bool) (m Message, ok bool, err error) {
	if err := c.send(channel, &wire.BasicGet{Queue: queue, NoAck: noAck}); err != nil {
		return m, false, err
	}
	reply, err := c.method()
	if err != nil {
		return m, false, err
	}
	switch r := reply.(type) {
	case *wire.BasicGetEmpty:
		return m, false, nil
	case *wire.BasicGetOk:
		m = Message{Exchange: r.Exchange, RoutingKey: r.RoutingKey, Tag: r.DeliveryTag, Redelivered: r.Redelivered, Remaining: r.MessageCount}
		m.Properties, m.Body, err = c.content()
		return m, err == nil, err
	default:
		return m, false, unexpected(reply)
	}
}

// Reject gives a message back to its queue, or lets it die.
func (c *Client) Reject(tag uint64, requeue bool) error {
	return c.send(channel, &wire.BasicReject{DeliveryTag: tag, Requeue: requeue})
}

// ErrRefused: a queue did not take what was published.
var ErrRefused = errors.New("a queue rejected the message")

// Publish returns when m is confirmed; routed is false when it went nowhere.
func (c *Client) Publish(m *Message) (routed bool, err error) {
	if !c.confirms {
		if _, err := ask[*wire.ConfirmSelectOk](c, &wire.ConfirmSelect{}); err != nil {
			return false, err
		}
		c.confirms = true
	}
	b := wire.AppendMethodFrame(nil, channel, &wire.BasicPublish{Exchange: m.Exchange, RoutingKey: m.RoutingKey, Mandatory: true})
	if _, err := c.nc.Write(wire.AppendContent(b, channel, c.frameMax, wire.ClassBasic, m.Properties, m.Body)); err != nil {
		return false, c.why(err)
	}
	for routed = true; ; {
		reply, err := c.method()
		if err != nil {
			return false, err
		}
		switch reply.(type) {
		case *wire.BasicReturn:
			routed = false
			if _, _, err := c.content(); err != nil {
				return false, err
			}
		case *wire.BasicAck:
			return routed, nil
		case *wire.BasicNack:
			return false, ErrRefused
		default:
			return false, unexpected(reply)
		}
	}
}

func unexpected(m wire.Method) error { return fmt.Errorf("direct connection: unexpected %s", m.Name()) }

func (c *Client) send(on uint16, m wire.Method) error {
	if _, err := c.nc.Write(wire.AppendMethodFrame(nil, on, m)); err != nil {
		return c.why(err)
	}
	return nil
}

// why looks for what the broker has said before it hung up.
func (c *Client) why(err error) error {
	for {
		_, _, last := c.next()
		if closed, ok := errors.AsType[*Closed](last); ok {
			return closed
		}
		if last != nil {
			return fmt.Errorf("direct connection: %w", err)
		}
	}
}

// ask sends a method of the channel and waits for its answer.
func ask[M wire.Method](c *Client, m wire.Method) (M, error) {
	if err := c.send(channel, m); err != nil {
		var none M
		return none, err
	}
	return answer[M](c)
}

func answer[M wire.Method](c *Client) (M, error) {
	var none M
	m, err := c.method()
	if err != nil {
		return none, err
	}
	if m, ok := m.(M); ok {
		return m, nil
	}
	return none, unexpected(m)
}

// next reads a frame; a method is parsed. When the broker ends the channel or the
// connection the error is a Closed.
func (c *Client) next() (f wire.Frame, m wire.Method, err error) {
	for f.Type = wire.FrameHeartbeat; f.Type == wire.FrameHeartbeat; {
		if f, err = c.frames.ReadFrame(); err != nil {
			return f, nil, fmt.Errorf("direct connection: %w", err)
		}
	}
	if f.Type != wire.FrameMethod {
		return f, nil, nil
	}
	if m, err = wire.ParseMethod(f.Payload); err != nil {
		return f, nil, err
	}
	switch m := m.(type) {
	case *wire.ChannelClose:
		return f, nil, &Closed{m.ReplyCode, m.ReplyText}
	case *wire.ConnectionClose:
		return f, nil, &Closed{m.ReplyCode, m.ReplyText}
	case *wire.ConnectionCloseOk:
		return f, nil, net.ErrClosed
	}
	return f, m, nil
}

func (c *Client) method() (wire.Method, error) {
	f, m, err := c.next()
	if err == nil && m == nil {
		err = f.Unexpected()
	}
	return m, err
}

// content reads what follows a method with content.
func (c *Client) content() (properties, body []byte, err error) {
	f, _, err := c.next()
	if err != nil {
		return nil, nil, err
	}
	if f.Type != wire.FrameHeader {
		return nil, nil, f.Unexpected()
	}
	h, err := wire.ParseHeader(f.Payload)
	if err != nil {
		return nil, nil, err
	}
	properties = append([]byte(nil), h.Properties...)
	body = make([]byte, 0, h.BodySize) // the broker's own word
	for size := h.BodySize; uint64(len(body)) < size; {
		if f, _, err = c.next(); err != nil {
			return nil, nil, err
		}
		if f.Type != wire.FrameBody {
			return nil, nil, f.Unexpected()
		}
		body = append(body, f.Payload...)
	}
	return properties, body, nil
}
