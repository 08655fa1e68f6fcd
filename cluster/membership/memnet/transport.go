package memnet

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/warrenmq/warren/internal/wait"
)

// packetQueue is the maximum number of unread packets. Further packets are dropped, as with a full socket buffer. streamQueue
// is the size of the accept backlog for streams.
const (
	packetQueue = 1024
	streamQueue = 128
)

// Transport is a memberlist.Transport that listens at one address on a Network.
type Transport struct {
	net     *Network
	address atomic.Pointer[netip.AddrPort] // changed under Network.mu
	packets chan *memberlist.Packet
	streams chan net.Conn
	closed  chan struct{}
	once    sync.Once
}

var _ memberlist.Transport = (*Transport)(nil)

func newTransport(n *Network, at netip.AddrPort) *Transport {
	t := &Transport{
		net:     n,
		packets: make(chan *memberlist.Packet, packetQueue),
		streams: make(chan net.Conn, streamQueue),
		closed:  make(chan struct{}),
	}
	t.address.Store(&at)
	return t
}

func (t *Transport) at() netip.AddrPort { return *t.address.Load() }

// Addr returns the address that the transport listens on.
func (t *Transport) Addr() string { return t.at().String() }

// Crash simulates a power failure by silently taking the transport off the network. Open streams stall, incoming dials hang, and the
// address can be reused.
func (t *Transport) Crash() { t.stop(true) }

// Shutdown implements memberlist.Transport. It simulates a process exit, so later dials to the address are refused.
func (t *Transport) Shutdown() error {
	t.stop(false)
	return nil
}

func (t *Transport) stop(crashed bool) {
	t.once.Do(func() {
		t.net.remove(t, crashed)
		close(t.closed)
	})
}

// FinalAdvertiseAddr implements memberlist.Transport.
func (t *Transport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return t.at().Addr().AsSlice(), int(t.at().Port()), nil
}

// PacketCh implements memberlist.Transport.
func (t *Transport) PacketCh() <-chan *memberlist.Packet { return t.packets }

// StreamCh implements memberlist.Transport.
func (t *Transport) StreamCh() <-chan net.Conn { return t.streams }

// WriteTo implements memberlist.Transport. As with UDP, a lost packet is not an error.
func (t *Transport) WriteTo(b []byte, to string) (time.Time, error) {
	now := time.Now()
	dest, err := netip.ParseAddrPort(to)
	if err != nil {
		return now, fmt.Errorf("send to %q: %w", to, err)
	}
	receiver, delay := t.net.packet(t, dest)
	if receiver == nil {
		return now, nil
	}
	payload := slices.Clone(b)
	if delay <= 0 {
		receiver.receive(payload, t.at())
		return now, nil
	}
	time.AfterFunc(delay, func() { receiver.receive(payload, t.at()) })
	return now, nil
}

func (t *Transport) receive(payload []byte, from netip.AddrPort) {
	if wait.Closed(t.closed) {
		return
	}
	wait.TrySend(t.packets, &memberlist.Packet{Buf: payload, From: addr{from}, Timestamp: time.Now()})
}

// DialTimeout implements memberlist.Transport. A dial is refused immediately if there is no listener, and times out
// across a partition.
func (t *Transport) DialTimeout(to string, timeout time.Duration) (net.Conn, error) {
	dest, err := netip.ParseAddrPort(to)
	if err != nil {
		return nil, fmt.Errorf("dial %q: %w", to, err)
	}
	receiver, answers := t.net.listener(t, dest)
	switch {
	case !answers:
		if timeout > 0 {
			wait.Within(timeout, t.closed)
		}
		return nil, dialError(dest, errors.New("i/o timeout"))
	case receiver == nil:
		return nil, dialError(dest, errors.New("connection refused"))
	}
	near, far := newStream(t, receiver)
	select {
	case receiver.streams <- far:
		return near, nil
	default:
		near.Close()
		far.Close()
		return nil, dialError(dest, errors.New("connection refused"))
	}
}

// dialError returns the same type of error as a real dial does, because memberlist inspects the type.
func dialError(to netip.AddrPort, err error) error {
	return &net.OpError{Op: "dial", Net: "tcp", Addr: addr{to}, Err: err}
}

// giveUp is how long the remote end of a closed stream stays open if the network loses the close notification.
const giveUp = 30 * time.Second

// streamConn is one end of a simulated TCP connection. It is a pipe to a relay, and the relay simulates the network.
type streamConn struct {
	net.Conn
	local, remote netip.AddrPort
}

func (c *streamConn) LocalAddr() net.Addr  { return addr{c.local} }
func (c *streamConn) RemoteAddr() net.Addr { return addr{c.remote} }

// newStream connects two transports. Each direction is relayed by a goroutine, which exits when the sending side is closed.
func newStream(from, to *Transport) (near, far *streamConn) {
	nearEnd, nearWire := net.Pipe()
	farEnd, farWire := net.Pipe()
	go relay(from, to, nearWire, farWire)
	go relay(to, from, farWire, nearWire)
	return &streamConn{Conn: nearEnd, local: from.at(), remote: to.at()},
		&streamConn{Conn: farEnd, local: to.at(), remote: from.at()}
}

// relay forwards data in one direction. Once a partition or a dead transport has lost some data, relay drops all later data too, because
// TCP never delivers bytes after a gap.
func relay(from, to *Transport, source, target net.Conn) {
	buf := make([]byte, 16<<10)
	stalled := false
	for {
		n, err := source.Read(buf)
		if delay := from.net.transit(); delay > 0 {
			time.Sleep(delay)
		}
		stalled = stalled || wait.Closed(from.closed) || wait.Closed(to.closed) || !from.net.passes(from.at().Addr(), to.at().Addr())
		if err != nil {
			if stalled {
				time.AfterFunc(giveUp, func() { target.Close() })
				return
			}
			target.Close()
			return
		}
		if stalled {
			continue
		}
		if _, err := target.Write(buf[:n]); err != nil {
			source.Close()
			return
		}
	}
}
