package diff

import (
	"bufio"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/testtier"
)

// Conn is a client connection under the scenario's full control. The only frame that it sends automatically is close-ok, and ManualClose
// disables that too.
type Conn struct {
	s    *S
	name string
	net  net.Conn
	opts login
	next uint16 // the last channel opened
	over bool   // the transcript already shows that the connection closed
	read chan struct{}

	mu      sync.Mutex
	inbox   map[uint16][]Item // by channel number; 0 is the connection
	ended   bool              // received connection.close or EOF
	changed chan struct{}     // closed and replaced whenever an item arrives, to wake waiters
}

// dial opens a socket to the node.
func (s *S) dial(name string, node int, l login) *Conn {
	n, err := s.socket(node, l.tls)
	if err != nil {
		s.stop("%s: %v", name, err)
	}
	c := &Conn{
		s: s, name: name, net: n, opts: l, read: make(chan struct{}),
		inbox: make(map[uint16][]Item), changed: make(chan struct{}),
	}
	s.conns = append(s.conns, c)
	go c.follow()
	return c
}

func (s *S) socket(node int, secure *tls.Config) (net.Conn, error) {
	if secure != nil {
		return s.dialTLS(node, secure)
	}
	d := net.Dialer{Timeout: s.answerLimit()}
	n, err := d.DialContext(s.ctx, "tcp", s.broker.Addrs[node%len(s.broker.Addrs)])
	if err != nil {
		return nil, fmt.Errorf("connect: %w", err)
	}
	return n, nil
}

// follow reads frames from the broker and buffers them as items, until the socket closes.
func (c *Conn) follow() {
	defer close(c.read)
	in := bufio.NewReaderSize(c.net, 64<<10)
	if h, err := in.Peek(4); err == nil && string(h) == "AMQP" {
		var header [8]byte
		if _, err := io.ReadFull(in, header[:]); err == nil {
			c.add(0, Item{header: header[:]})
		}
	}
	var p parts
	frames := wire.NewReader(in, 1<<24)
	for {
		f, err := frames.ReadFrame()
		if err != nil {
			it := Item{end: true}
			if !errors.Is(err, io.EOF) && !errors.Is(err, net.ErrClosed) {
				if _, ok := errors.AsType[*net.OpError](err); !ok {
					it.fault = err // the broker sent invalid AMQP
				}
			}
			c.add(0, it)
			return
		}
		if it, ok := p.add(f); ok {
			c.add(f.Channel, it)
		}
	}
}

// add buffers a received item. If the item is a close method, add replies with close-ok.
func (c *Conn) add(channel uint16, it Item) {
	if !c.opts.manualClose {
		switch it.Method.(type) {
		case *wire.ConnectionClose:
			c.net.Write(wire.AppendMethodFrame(nil, 0, &wire.ConnectionCloseOk{}))
		case *wire.ChannelClose:
			c.net.Write(wire.AppendMethodFrame(nil, channel, &wire.ChannelCloseOk{}))
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, closed := it.Method.(*wire.ConnectionClose); closed || it.end {
		c.ended = true
	}
	c.inbox[channel] = append(c.inbox[channel], it)
	close(c.changed)
	c.changed = make(chan struct{})
}

// take waits for the first matching item on the channel. If no such item arrives, ok is false, and ended reports whether the connection has
// closed.
func (c *Conn) take(channel uint16, limit time.Duration, wanted func(Item) bool) (it Item, ok, ended bool) {
	late := time.NewTimer(limit)
	defer late.Stop()
	for {
		c.mu.Lock()
		for i, it := range c.inbox[channel] {
			if wanted(it) {
				c.inbox[channel] = without(c.inbox[channel], i)
				c.mu.Unlock()
				return it, true, false
			}
		}
		ended, changed := c.ended, c.changed
		c.mu.Unlock()
		if ended {
			return Item{}, false, true
		}
		select {
		case <-changed:
		case <-late.C:
			return Item{}, false, false
		case <-c.s.ctx.Done():
			c.s.stop("%s: out of time", c.name)
		}
	}
}

// without returns items with element i removed. The common case, i == 0, needs no copying.
func without(items []Item, i int) []Item {
	if i == 0 {
		return items[1:]
	}
	return slices.Delete(items, i, i+1)
}

// finish waits for the broker to close the connection and the socket, and records both in the transcript.
func (c *Conn) finish() Item {
	var told Item
	for {
		it, ok, _ := c.take(0, c.s.answerLimit(), func(Item) bool { return true })
		if !ok { // the AMQP connection is closed, but the socket is still open
			it, ok = c.more()
			if !ok {
				c.s.stop("%s: the socket stays open", c.name)
			}
		}
		if told.Method == nil && it.Method != nil {
			told = it
		}
		if !it.heartbeat {
			c.record(it)
		}
		if it.end {
			c.over = true
			return told
		}
		if _, closed := it.Method.(*wire.ConnectionClose); closed && c.opts.manualClose {
			return told // with ManualClose, stop here and let the scenario read the remaining items with Next
		}
	}
}

// more waits for the next item after connection.close. The last item is EOF.
func (c *Conn) more() (Item, bool) {
	late := time.NewTimer(c.s.answerLimit())
	defer late.Stop()
	for {
		c.mu.Lock()
		changed := c.changed
		if rest := c.inbox[0]; len(rest) > 0 {
			c.inbox[0] = rest[1:]
			c.mu.Unlock()
			return rest[0], true
		}
		c.mu.Unlock()
		select {
		case <-changed:
		case <-late.C:
			return Item{}, false
		case <-c.s.ctx.Done():
			return Item{}, false
		}
	}
}

func (c *Conn) record(it Item) { c.s.Record("%s < %s", c.name, it.line(c.opts.frames, c.s.counters)) }

// write sends raw bytes. If the broker has closed the socket, write records the broker's last frames and stops the scenario.
func (c *Conn) write(b []byte) {
	if c.over {
		c.s.stop("%s is closed", c.name)
	}
	c.net.SetWriteDeadline(time.Now().Add(c.s.answerLimit()))
	if _, err := c.net.Write(b); err != nil {
		if e, ok := errors.AsType[net.Error](err); ok && e.Timeout() {
			c.s.stop("%s: it does not read", c.name)
		}
		c.finish()
		c.s.stop("%s is closed", c.name)
	}
}

// Bytes sends raw bytes, with a description for the transcript.
func (c *Conn) Bytes(what string, b []byte) {
	c.s.Record("%s > %s", c.name, what)
	c.write(b)
}

// Frame sends an arbitrary frame.
func (c *Conn) Frame(frameType uint8, channel uint16, payload []byte) {
	c.s.Record("%s > frame type=%d channel=%d %s", c.name, frameType, channel, bodyText(payload))
	c.write(wire.AppendFrame(nil, frameType, channel, payload))
}

// Send sends a method on channel 0.
func (c *Conn) Send(m wire.Method) {
	c.s.Record("%s > %s", c.name, methodText(m))
	c.write(wire.AppendMethodFrame(nil, 0, m))
}

// Do sends a method on channel 0 and records the response.
func (c *Conn) Do(m wire.Method) Item {
	c.Send(m)
	return c.answer(m.Name(), func(it Item) bool { return it.answer() })
}

// Expect records the next connection-level item: a method on channel 0, a protocol header or a close.
func (c *Conn) Expect() Item {
	return c.answer("anything", func(it Item) bool { return it.Method != nil || it.header != nil })
}

// Next records the next item on channel 0. It never replies, even to connection.close. Use it with ManualClose.
func (c *Conn) Next() Item {
	it, ok, _ := c.take(0, c.s.answerLimit(), func(it Item) bool { return !it.heartbeat })
	if !ok {
		if it, ok = c.more(); !ok {
			c.s.stop("%s: nothing came", c.name)
		}
	}
	c.over = it.end
	c.record(it)
	return it
}

// Heartbeat waits for a heartbeat frame and records the result.
func (c *Conn) Heartbeat() { c.heartbeat(c.s.answerLimit()) }

// NoHeartbeat records that no heartbeat frame arrives for the given time, or else records the frame.
func (c *Conn) NoHeartbeat(d time.Duration) { c.heartbeat(d) }

func (c *Conn) heartbeat(limit time.Duration) {
	if c.over {
		c.s.stop("%s is closed", c.name)
	}
	it, ok, ended := c.take(0, limit, func(it Item) bool { return it.heartbeat })
	switch {
	case ok:
		c.record(it)
	case ended:
		c.finish()
	default:
		c.s.Record("%s < no heartbeat", c.name)
	}
}

func (c *Conn) answer(to string, wanted func(Item) bool) Item {
	return c.within(c.s.answerLimit(), to, wanted)
}

// Within is like Expect. In the long tier, the item must also arrive within limit.
func (c *Conn) Within(limit time.Duration) Item {
	if !testtier.Long {
		return c.Expect()
	}
	return c.within(limit, "anything", func(it Item) bool { return it.Method != nil || it.header != nil })
}

func (c *Conn) within(limit time.Duration, to string, wanted func(Item) bool) Item {
	if c.over {
		c.s.stop("%s is closed", c.name)
	}
	it, ok, ended := c.take(0, limit, func(it Item) bool {
		_, closed := it.Method.(*wire.ConnectionClose)
		return wanted(it) && !closed
	})
	switch {
	case ok:
		c.record(it)
		return it
	case ended:
		return c.finish()
	default:
		c.s.stop("%s: no answer to %s", c.name, to)
		return Item{}
	}
}

// Unasked records in the transcript the unsolicited connection methods received so far, such as connection.blocked.
func (c *Conn) Unasked() {
	for n := 0; ; n++ {
		it, ok, _ := c.take(0, 0, func(it Item) bool { return it.Method != nil && !it.answer() })
		switch {
		case ok:
			c.record(it)
			continue
		case n == 0:
			c.s.Record("%s heard nothing unasked", c.name)
		}
		return
	}
}

// Close closes the connection gracefully and records the result. Like a real client, it closes the socket after close-ok, because RabbitMQ
// waits for the client to do that.
func (c *Conn) Close() {
	c.Do(&wire.ConnectionClose{ReplyCode: wire.ReplySuccess, ReplyText: "bye"})
	c.over = true
	c.net.Close()
}

// Cut closes the socket without sending connection.close.
func (c *Conn) Cut() {
	c.s.Record("%s > cut", c.name)
	c.over = true
	c.net.Close()
}

// Over reports whether the transcript already shows that the connection has closed.
func (c *Conn) Over() bool { return c.over }

// Channel opens the next channel. Its open-ok is not recorded.
func (c *Conn) Channel() *Channel {
	c.next++
	ch := c.Number(c.next)
	ch.Open()
	return ch
}

// Number returns channel n without opening it.
func (c *Conn) Number(n uint16) *Channel {
	c.next = max(c.next, n)
	return &Channel{conn: c, number: n}
}

// forget closes a channel and leaves the close out of the transcript.
func (c *Conn) forget(ch *Channel) {
	if !ch.closed && !c.over {
		c.s.Silently(func() { ch.Do(&wire.ChannelClose{ReplyCode: wire.ReplySuccess}) })
	}
}
