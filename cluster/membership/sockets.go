package membership

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/warrenmq/warren/internal/backoff"
	"github.com/warrenmq/warren/internal/hostaddr"
	"github.com/warrenmq/warren/internal/wait"
)

// socketTransport is the memberlist.Transport on real sockets. It reopens them when their address changes. Its TCP connections are closed
// when a context is canceled, so that shutdown does not wait for an unresponsive peer.
type socketTransport struct {
	bound, advertised *hostaddr.Host // may be the same
	advertisedPort    int
	family            string // "4" if the address is 0.0.0.0, and otherwise empty
	dial              dialFunc
	logger            *log.Logger

	packets chan *memberlist.Packet
	streams chan net.Conn // admitted inbound streams
	end     func()        // called after the last sockets have closed
	open    atomic.Pointer[socketPair]
}

// socketPair is a UDP socket and a TCP listener at one address. memberlist's own sockets would accept IPv6 on 0.0.0.0.
type socketPair struct {
	tcp  *net.TCPListener
	udp  *net.UDPConn
	ip   netip.Addr
	port int
	stop func() // ends the readers
}

const (
	maxPacketBytes = 64 << 10
	// receiveBufferBytes lets the kernel hold a burst of packets.
	receiveBufferBytes = 2 << 20
)

// bind opens sockets at the current address, and then closes the previous ones.
func (t *socketTransport) bind(port int) (err error) {
	s := &socketPair{ip: t.bound.IP()}
	if s.tcp, err = net.ListenTCP("tcp"+t.family, &net.TCPAddr{IP: s.ip.AsSlice(), Zone: s.ip.Zone(), Port: port}); err != nil {
		return err
	}
	s.port = s.tcp.Addr().(*net.TCPAddr).Port
	if s.udp, err = net.ListenUDP("udp"+t.family, &net.UDPAddr{IP: s.ip.AsSlice(), Zone: s.ip.Zone(), Port: s.port}); err != nil {
		return errors.Join(err, s.tcp.Close())
	}
	for size := receiveBufferBytes; size > 0 && s.udp.SetReadBuffer(size) != nil; { // some kernels refuse a size above their limit
		size /= 2
	}
	ctx, stop := context.WithCancel(context.Background())
	accepted, buf := make(chan net.Conn), make([]byte, maxPacketBytes)
	go admit(accepted, t.streams, ctx.Done())
	go receive(ctx, t.logger, accepted, s.tcp.Accept, func(conn net.Conn) { conn.Close() })
	go receive(ctx, t.logger, t.packets, func() (*memberlist.Packet, error) { return s.readPacket(buf) }, func(*memberlist.Packet) {})
	s.stop = stop
	if previous := t.open.Swap(s); previous != nil {
		return previous.close()
	}
	return nil
}

// readPacket skips empty packets, which memberlist cannot handle.
func (s *socketPair) readPacket(buf []byte) (*memberlist.Packet, error) {
	for {
		if n, from, err := s.udp.ReadFrom(buf); n > 0 || err != nil {
			return &memberlist.Packet{Buf: slices.Clone(buf[:n]), From: from, Timestamp: time.Now()}, err
		}
	}
}

func (s *socketPair) close() error {
	s.stop()
	return errors.Join(s.tcp.Close(), s.udp.Close())
}

// receive passes on what next returns, until ctx ends.
func receive[T any](ctx context.Context, logger *log.Logger, out chan<- T, next func() (T, error), discard func(T)) {
	retry := backoff.Exponential{First: 5 * time.Millisecond, Limit: time.Second}
	for ctx.Err() == nil {
		if received, err := next(); err == nil {
			retry.Reset()
			select {
			case out <- received:
			case <-ctx.Done():
				discard(received)
			}
		} else if ctx.Err() == nil {
			logger.Printf("[ERR] memberlist: cannot receive gossip: %v", err)
			wait.Sleep(ctx, retry.Next())
		}
	}
}

func (t *socketTransport) hosts() []*hostaddr.Host {
	return slices.Compact([]*hostaddr.Host{t.bound, t.advertised})
}

// follow updates the bound and advertised addresses. It must not run during or after Shutdown.
func (t *socketTransport) follow(ctx context.Context) (errs error) {
	for _, host := range t.hosts() {
		errs = errors.Join(errs, host.Check(ctx))
	}
	if open := t.open.Load(); open.ip != t.bound.IP() {
		if err := t.bind(open.port); err != nil {
			return fmt.Errorf("listen for gossip on %s: %w", t.bound.IP(), err)
		}
	}
	return errs
}

// FinalAdvertiseAddr implements memberlist.Transport. It returns the current address.
func (t *socketTransport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	if t.advertised == t.bound {
		return t.open.Load().ip.AsSlice(), t.advertisedPort, nil
	}
	return t.advertised.IP().AsSlice(), t.advertisedPort, nil
}

// WriteTo implements memberlist.Transport.
func (t *socketTransport) WriteTo(b []byte, addr string) (time.Time, error) {
	to, err := net.ResolveUDPAddr("udp", addr)
	if err == nil {
		_, err = t.open.Load().udp.WriteTo(b, to)
	}
	return time.Now(), err
}

// DialTimeout implements memberlist.Transport.
func (t *socketTransport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return t.dial(addr, timeout)
}

// PacketCh implements memberlist.Transport.
func (t *socketTransport) PacketCh() <-chan *memberlist.Packet { return t.packets }

// StreamCh implements memberlist.Transport.
func (t *socketTransport) StreamCh() <-chan net.Conn { return t.streams }

// Shutdown implements memberlist.Transport.
func (t *socketTransport) Shutdown() error {
	defer t.end()
	return t.open.Load().close()
}
