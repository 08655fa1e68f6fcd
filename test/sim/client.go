package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/wire"
)

const (
	heartbeat   = 2 * time.Second
	dialTimeout = 2 * time.Second
	callTimeout = 10 * time.Second
	frameMax    = 131072
	channelNo   = 1
)

// events are the callbacks for asynchronous methods. They run on the client's reader goroutine.
type events struct {
	deliver   func(cl *Client, m *wire.BasicDeliver, body string)
	confirmed func(tag uint64, multiple, ack bool)
	cancelled func() // called when the broker cancels the consumer
}

// Client is an AMQP connection with one channel. Any AMQP exception closes the Client.
type Client struct {
	vhost   string // empty for the default one
	nc      net.Conn
	server  *process // the process at the other end
	events  events
	replies chan wire.Method
	ended   chan struct{}

	writing chan struct{} // held during a write, which can block; virtual time would stop at a mutex
	once    sync.Once
	err     error // why it ended
	endedAt time.Time
}

var errEnded = errors.New("connection ended")

// Dial connects a client host to a node and opens the channel.
func (c *Cluster) Dial(host string, m *Machine, ev events) (*Client, error) {
	ctx, cancel := context.WithTimeout(context.Background(), dialTimeout)
	defer cancel()
	nc, err := c.network.Dialer(host)(ctx, m.host+amqpPort)
	if err != nil {
		return nil, err
	}
	server := m.running()
	if server == nil {
		nc.Close()
		return nil, errEnded
	}
	cl := &Client{writing: make(chan struct{}, 1), nc: nc, server: server, vhost: c.vhosts[host], events: ev, replies: make(chan wire.Method, 1), ended: make(chan struct{})}
	if err := cl.open(); err != nil {
		cl.fail(err)
		return nil, err
	}
	go cl.beat()
	return cl, nil
}

func (cl *Client) open() error {
	frames := wire.NewReader(deadlineReader{cl.nc}, frameMax)
	login := amqpclient.Login{User: "guest", Password: "guest", VHost: cmp.Or(cl.vhost, "/"), Heartbeat: heartbeat, FrameMax: frameMax, ChannelMax: 10}
	if _, _, err := login.Handshake(cl.nc, frames); err != nil {
		return err
	}
	frames.SetPayloadMax(frameMax) // enforce frameMax from here on; Handshake allowed larger frames
	go cl.read(frames)
	return cl.CallAll(&wire.ChannelOpen{})
}

// Call sends a method and waits for its response.
func (cl *Client) Call(m wire.Method) (wire.Method, error) {
	_ = cl.Send(m) // an error ends the connection
	response, err := cl.reply()
	if err != nil {
		err = fmt.Errorf("%s: %w", m.Name(), err)
	}
	return response, err
}

func (cl *Client) reply() (wire.Method, error) {
	select {
	case response := <-cl.replies:
		return response, nil
	case <-cl.ended:
	case <-time.After(callTimeout):
		cl.fail(fmt.Errorf("no response within %v", callTimeout))
	}
	return nil, cl.err
}

// CallAll calls the methods in order, and stops at the first error.
func (cl *Client) CallAll(methods ...wire.Method) error {
	for _, m := range methods {
		if _, err := cl.Call(m); err != nil {
			return err
		}
	}
	return nil
}

// endedBy reports whether the connection had ended at time t.
func (cl *Client) endedBy(t time.Time) bool {
	select {
	case <-cl.ended:
		return !cl.endedAt.After(t)
	default:
		return false
	}
}

// Publish sends a persistent message.
func (cl *Client) Publish(exchange, key, body string) error {
	return cl.publish(&wire.BasicPublish{Exchange: exchange, RoutingKey: key}, wire.Properties{DeliveryMode: 2}, body)
}

func (cl *Client) publish(to *wire.BasicPublish, p wire.Properties, body string) error {
	b := wire.AppendMethodFrame(nil, channelNo, to)
	properties, err := p.Append(nil)
	if err != nil {
		return err
	}
	return cl.write(wire.AppendContent(b, channelNo, frameMax, wire.ClassBasic, properties, []byte(body)))
}

// Send sends a method without waiting for a response.
func (cl *Client) Send(m wire.Method) error {
	return cl.write(wire.AppendMethodFrame(nil, channelNo, m))
}

func (cl *Client) write(b []byte) error {
	cl.writing <- struct{}{}
	defer func() { <-cl.writing }()
	if _, err := cl.nc.Write(b); err != nil {
		cl.fail(err)
		return errors.Join(errEnded, err)
	}
	return nil
}

// fail closes the socket and records the first error.
func (cl *Client) fail(err error) {
	cl.once.Do(func() {
		cl.err = errors.Join(errEnded, err)
		cl.endedAt = time.Now()
		cl.nc.Close()
		close(cl.ended)
	})
}

// Abort drops the connection to simulate a client crash.
func (cl *Client) Abort() { cl.fail(errors.New("aborted")) }

// beat sends heartbeats.
func (cl *Client) beat() {
	for cl.write(wire.AppendHeartbeat(nil)) == nil {
		time.Sleep(heartbeat / 2)
	}
}

// read dispatches frames until the connection ends or times out.
func (cl *Client) read(frames *wire.Reader) {
	var content assembly
	for {
		f, err := frames.ReadFrame()
		if err == nil {
			err = cl.frame(f, &content)
		}
		if err != nil {
			cl.fail(err)
			return
		}
	}
}

// deadlineReader fails a read after missed heartbeats.
type deadlineReader struct{ nc net.Conn }

func (i deadlineReader) Read(b []byte) (int, error) {
	if err := i.nc.SetReadDeadline(time.Now().Add(2*heartbeat + time.Second)); err != nil {
		return 0, err
	}
	return i.nc.Read(b)
}

// assembly is a delivery whose content frames are still arriving.
type assembly struct {
	method *wire.BasicDeliver
	got    *wire.BasicGetOk // set if the delivery is a response to basic.get
	size   uint64
	body   []byte
}

func (cl *Client) frame(f wire.Frame, content *assembly) error {
	switch f.Type {
	case wire.FrameHeartbeat:
		return nil
	case wire.FrameHeader:
		h, err := wire.ParseHeader(f.Payload)
		if err != nil {
			return err
		}
		content.size, content.body = h.BodySize, content.body[:0]
	case wire.FrameBody:
		content.body = append(content.body, f.Payload...)
	default:
		m, err := wire.ParseMethod(f.Payload)
		if err != nil {
			return err
		}
		return cl.method(m, content)
	}
	if content.method != nil && uint64(len(content.body)) >= content.size {
		cl.events.deliver(cl, content.method, string(content.body))
		content.method = nil
		if content.got != nil {
			return cl.answer(content.got)
		}
	}
	return nil
}

func (cl *Client) method(m wire.Method, content *assembly) error {
	switch m := m.(type) {
	case *wire.ConnectionBlocked, *wire.ConnectionUnblocked: // ignored: this client keeps publishing while blocked
	case *wire.BasicDeliver:
		content.method, content.got = m, nil
	case *wire.BasicGetOk:
		content.method, content.got = &wire.BasicDeliver{DeliveryTag: m.DeliveryTag, Redelivered: m.Redelivered}, m
	case *wire.BasicAck:
		cl.events.confirmed(m.DeliveryTag, m.Multiple, true)
	case *wire.BasicNack:
		cl.events.confirmed(m.DeliveryTag, m.Multiple, false)
	case *wire.BasicCancel:
		cl.events.cancelled()
	case *wire.ChannelClose:
		return &amqpclient.Error{Code: m.ReplyCode, Text: m.ReplyText}
	case *wire.ConnectionClose:
		return &amqpclient.Error{Code: m.ReplyCode, Text: m.ReplyText, Connection: true}
	default:
		return cl.answer(m)
	}
	return nil
}

// answer passes a response to the pending call.
func (cl *Client) answer(m wire.Method) error {
	select {
	case cl.replies <- m:
		return nil
	default:
		return fmt.Errorf("unexpected %s", m.Name())
	}
}

// codeOf returns the reply code of an AMQP exception, or 0 for any other error.
func codeOf(err error) uint16 {
	if e, ok := errors.AsType[*amqpclient.Error](err); ok {
		return e.Code
	}
	return 0
}
