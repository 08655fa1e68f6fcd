package memconn

import (
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// bufferBytes is the buffer size for each direction. As with a socket, a write blocks while the buffer is full.
const bufferBytes = 256 << 10

// Conn is one end of a connection.
type Conn struct {
	network       *Network
	local, remote Addr
	in, out       *flow
	deadlines     [2]*deadline // the read deadline and the write deadline
	dialed        bool         // whether this end opened the connection
	closed        bool
}

// flow is one direction of a connection. The network's mutex guards all fields and also serves as cond.L.
type flow struct {
	cond     *sync.Cond
	from, to string
	circuit  *circuit
	segments []segment
	bytes    int
	gone     bool // set once the reading end is closed; writes are then discarded
}

// alarm wakes the goroutines waiting on f after d. The timer takes the lock first, so a goroutine about to wait cannot miss the wakeup.
func (f *flow) alarm(d time.Duration) *time.Timer {
	return time.AfterFunc(d, func() {
		f.cond.L.Lock()
		defer f.cond.L.Unlock()
		f.cond.Broadcast()
	})
}

// segment is the data of one Write. A segment with an error and no data ends that direction of the connection.
type segment struct {
	data []byte
	due  time.Time
	end  error
	held bool // whether the segment was written while the sending host was paused

	fromFirewall bool // a reset that a Rule has sent
}

// pair creates both ends of a connection. The caller holds n.mu.
func (n *Network) pair(near, far Addr) (*Conn, *Conn) {
	there := &flow{cond: sync.NewCond(&n.mu), from: hostOf(string(near)), to: hostOf(string(far))}
	back := &flow{cond: sync.NewCond(&n.mu), from: there.to, to: there.from}
	k := newCircuit(there.from, string(far))
	k.back, there.circuit, back.circuit = back, k, k
	a := &Conn{network: n, local: near, remote: far, in: back, out: there, dialed: true}
	b := &Conn{network: n, local: far, remote: near, in: there, out: back}
	for _, c := range []*Conn{a, b} {
		c.deadlines = [2]*deadline{{flow: c.in}, {flow: c.out}}
		n.conns[c] = struct{}{}
	}
	return a, b
}

// Read blocks until data has arrived.
func (c *Conn) Read(b []byte) (int, error) {
	n := c.network
	n.mu.Lock()
	defer n.mu.Unlock()
	for {
		switch {
		case c.closed:
			return 0, c.fail("read", net.ErrClosed)
		case c.deadlines[0].passed():
			return 0, c.fail("read", os.ErrDeadlineExceeded)
		}
		if len(c.in.segments) > 0 && n.passes(c.in, &c.in.segments[0]) {
			first := &c.in.segments[0]
			wait := time.Until(first.due)
			switch {
			case wait > 0:
				alarm := c.in.alarm(wait)
				c.in.cond.Wait()
				alarm.Stop()
				continue
			case first.end == io.EOF:
				return 0, io.EOF
			case first.end != nil:
				return 0, c.fail("read", first.end)
			}
			return c.take(first, b), nil
		}
		c.in.cond.Wait()
	}
}

func (c *Conn) take(s *segment, b []byte) int {
	k := copy(b, s.data)
	s.data = s.data[k:]
	c.in.bytes -= k
	if len(s.data) == 0 {
		c.in.segments[0] = segment{}
		c.in.segments = c.in.segments[1:]
	}
	c.in.cond.Broadcast() // the writer may be waiting for buffer space
	return k
}

// Write blocks until the data is buffered. It does not wait for the data to arrive.
func (c *Conn) Write(b []byte) (int, error) {
	n := c.network
	n.mu.Lock()
	defer n.mu.Unlock()
	written := 0
	for len(b) > 0 {
		switch {
		case c.closed:
			return written, c.fail("write", net.ErrClosed)
		case c.out.gone && c.told():
			return written, c.fail("write", syscall.EPIPE)
		case c.deadlines[1].passed():
			return written, c.fail("write", os.ErrDeadlineExceeded)
		}
		if c.out.gone {
			return written + len(b), nil
		}
		room := bufferBytes - c.out.bytes
		if room <= 0 {
			c.out.cond.Wait()
			continue
		}
		part := b[:min(room, len(b))]
		c.push(segment{data: append([]byte(nil), part...)})
		c.out.bytes += len(part)
		written += len(part)
		b = b[len(part):]
		n.resetIfRefused(c.out.circuit)
	}
	return written, nil
}

// told reports whether this end has learned that the peer closed the connection. Writes succeed until then, so they never fail earlier than
// reads.
func (c *Conn) told() bool {
	for i := range c.in.segments { // the close notification cannot overtake earlier data, even if that data has a higher latency
		s := &c.in.segments[i]
		if time.Now().Before(s.due) || !c.network.passes(c.in, s) {
			return false
		}
		if s.end != nil {
			return true
		}
	}
	return false
}

func (c *Conn) push(s segment) {
	s.due = time.Now().Add(c.network.path(c.out.from, c.out.to).latency + c.network.lossDelay(c.out, len(s.data)))
	s.held = c.network.paused[c.out.from]
	c.out.segments = append(c.out.segments, s)
	c.out.cond.Broadcast()
}

// Close closes both directions. The peer reads the remaining data and then EOF. The peer's writes fail once the close notification arrives.
func (c *Conn) Close() error {
	n := c.network
	n.mu.Lock()
	defer n.mu.Unlock()
	if c.closed {
		return c.fail("close", net.ErrClosed)
	}
	c.end(io.EOF)
	return nil
}

// abort resets the connection. The caller holds n.mu.
func (c *Conn) abort(err error) {
	if c.closed {
		return
	}
	c.out.segments, c.out.bytes = nil, 0
	c.end(err)
}

func (c *Conn) end(err error) {
	c.closed = true
	delete(c.network.conns, c)
	c.push(segment{end: err})
	c.in.gone, c.in.segments, c.in.bytes = true, nil, 0
	for _, d := range c.deadlines {
		d.set(time.Time{})
	}
	c.in.cond.Broadcast()
	c.out.cond.Broadcast()
}

// LocalAddr is this end's address.
func (c *Conn) LocalAddr() net.Addr { return c.local }

// RemoteAddr is the other end's address.
func (c *Conn) RemoteAddr() net.Addr { return c.remote }

// SetDeadline bounds waiting in Read and Write.
func (c *Conn) SetDeadline(t time.Time) error {
	return c.setDeadlines(t, 0, 1)
}

// SetReadDeadline bounds waiting in Read.
func (c *Conn) SetReadDeadline(t time.Time) error { return c.setDeadlines(t, 0) }

// SetWriteDeadline bounds waiting in Write.
func (c *Conn) SetWriteDeadline(t time.Time) error { return c.setDeadlines(t, 1) }

func (c *Conn) setDeadlines(t time.Time, which ...int) error {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	if c.closed {
		return c.fail("set deadline", net.ErrClosed)
	}
	for _, i := range which {
		c.deadlines[i].set(t)
	}
	return nil
}

func (c *Conn) fail(op string, err error) error {
	return &net.OpError{Op: op, Net: "mem", Source: c.local, Addr: c.remote, Err: err}
}

// deadline is a read or write deadline. On expiry, it wakes the goroutines waiting on a flow.
type deadline struct {
	flow  *flow
	at    time.Time
	timer *time.Timer
}

func (d *deadline) set(t time.Time) {
	if d.timer != nil {
		d.timer.Stop()
		d.timer = nil
	}
	d.at = t
	if !t.IsZero() {
		d.timer = d.flow.alarm(time.Until(t))
	}
	d.flow.cond.Broadcast()
}

func (d *deadline) passed() bool { return !d.at.IsZero() && !time.Now().Before(d.at) }

type listener struct {
	network *Network
	addr    Addr
	backlog chan *Conn
	closed  chan struct{}
	once    sync.Once
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.backlog:
		return c, nil
	case <-l.closed:
		return nil, opError("accept", string(l.addr), net.ErrClosed)
	}
}

// shut closes the listener and resets the connections in its backlog.
func (l *listener) shut() {
	l.once.Do(func() { close(l.closed) })
}

func (l *listener) Close() error {
	l.network.mu.Lock()
	if l.network.listeners[string(l.addr)] == l {
		delete(l.network.listeners, string(l.addr))
	}
	l.shut()
	l.network.mu.Unlock()
	for {
		select {
		case c := <-l.backlog:
			c.Close()
		default:
			return nil
		}
	}
}

func (l *listener) Addr() net.Addr { return l.addr }
