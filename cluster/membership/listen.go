package membership

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"net/netip"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// socketTransport wraps memberlist's transport. It closes the TCP connections when a context is canceled, so that shutdown does not wait
// for an unresponsive peer.
type socketTransport struct {
	*memberlist.NetTransport
	dial    dialFunc
	streams chan net.Conn // admitted inbound streams
	end     func()        // stops admitting inbound streams
}

// StreamCh implements memberlist.Transport.
func (t *socketTransport) StreamCh() <-chan net.Conn { return t.streams }

// Shutdown implements memberlist.Transport.
func (t *socketTransport) Shutdown() error {
	defer t.end() // keep receiving streams until NetTransport.Shutdown returns, because it waits for pending ones to be received
	return t.NetTransport.Shutdown()
}

var _ memberlist.NodeAwareTransport = (*socketTransport)(nil)

// DialAddressTimeout implements memberlist.NodeAwareTransport.
func (t *socketTransport) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	return t.dial(a.Addr, timeout)
}

// DialTimeout implements memberlist.Transport.
func (t *socketTransport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return t.dial(addr, timeout)
}

// listen opens the sockets and sets the bind and advertise addresses in g.
func (m *Membership) listen(ctx context.Context, g *memberlist.Config, logger *log.Logger) error {
	host, port, err := m.bindAddr(ctx)
	if err != nil {
		return err
	}
	// TCP and UDP must use the same port. If the kernel picks the TCP port, the same UDP port may be taken, so allow retries.
	attempts := 1
	if port == 0 {
		attempts = 10
	}
	var sockets *memberlist.NetTransport
	for range attempts {
		sockets, err = memberlist.NewNetTransport(&memberlist.NetTransportConfig{
			BindAddrs: []string{host.String()}, BindPort: port, Logger: logger,
		})
		if err == nil {
			break
		}
	}
	if err != nil {
		return fmt.Errorf("listen for gossip on %s: %w", m.cfg.BindAddr, err)
	}
	ended := make(chan struct{})
	t := &socketTransport{NetTransport: sockets, dial: m.dialer(ctx), streams: make(chan net.Conn), end: sync.OnceFunc(func() { close(ended) })}
	go admit(sockets.StreamCh(), t.streams, ended)
	g.Transport = t
	if len(m.cfg.Key) == 0 {
		checked := newPlaintextTransport(t, m.log)
		go checked.forward(ended)
		g.Transport = checked
	}
	g.BindAddr, g.BindPort = host.String(), sockets.GetAutoBindPort()
	if g.AdvertiseAddr, g.AdvertisePort, err = m.advertise(ctx, host, g.BindPort); err != nil {
		t.Shutdown()
		return err
	}
	return nil
}

type dialFunc func(addr string, timeout time.Duration) (net.Conn, error)

// dialer returns a dial function whose connections are closed when ctx is canceled.
func (m *Membership) dialer(ctx context.Context) dialFunc {
	dial := func(addr string, timeout time.Duration) (net.Conn, error) {
		d := net.Dialer{Timeout: timeout}
		conn, err := d.DialContext(ctx, "tcp", addr)
		if err != nil {
			return nil, err
		}
		return &boundConn{Conn: conn, release: context.AfterFunc(ctx, func() { conn.Close() })}, nil
	}
	if len(m.cfg.Key) == 0 {
		return checkResponses(dial)
	}
	return dial
}

// boundConn is a connection tied to a context. Close unregisters the context's cancellation callback.
type boundConn struct {
	net.Conn
	release func() bool
}

func (c *boundConn) Close() error {
	c.release()
	return c.Conn.Close()
}

// bindAddr parses BindAddr and resolves its host name. Given a name instead of an IP address, memberlist would silently listen on all
// interfaces.
func (m *Membership) bindAddr(ctx context.Context) (netip.Addr, int, error) {
	host, portText, err := net.SplitHostPort(m.cfg.BindAddr)
	if err != nil {
		return netip.Addr{}, 0, fmt.Errorf("gossip address %q: %w", m.cfg.BindAddr, err)
	}
	port, err := strconv.ParseUint(portText, 10, 16)
	if err != nil {
		return netip.Addr{}, 0, fmt.Errorf("gossip address %q: invalid port %q", m.cfg.BindAddr, portText)
	}
	if host == "" {
		return netip.IPv4Unspecified(), int(port), nil
	}
	ip, err := m.oneAddr(ctx, host)
	if err != nil {
		return netip.Addr{}, 0, fmt.Errorf("gossip address %q: %w", m.cfg.BindAddr, err)
	}
	return ip, int(port), nil
}

// advertise returns the address to announce to other nodes.
func (m *Membership) advertise(ctx context.Context, bound netip.Addr, port int) (string, int, error) {
	if addr := m.cfg.AdvertiseAddr; addr != "" {
		host, portText, err := splitSeed(addr, strconv.Itoa(port))
		if err != nil {
			return "", 0, fmt.Errorf("advertised gossip address %q: %w", addr, err)
		}
		ip, err := m.oneAddr(ctx, host)
		if err != nil {
			return "", 0, fmt.Errorf("advertised gossip address %q: %w", addr, err)
		}
		advertised, err := strconv.Atoi(portText)
		return ip.String(), advertised, err
	}
	if !bound.IsUnspecified() {
		return bound.String(), port, nil
	}
	ip, err := interfaceAddr()
	if err != nil {
		return "", 0, err
	}
	return ip.String(), port, nil
}

// oneAddr resolves a host to one IP address. It prefers IPv4 to IPv6, because peers are more likely to support IPv4.
func (m *Membership) oneAddr(ctx context.Context, host string) (netip.Addr, error) {
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip.Unmap(), nil
	}
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	ips, err := m.cfg.Resolve(ctx, host)
	if err != nil {
		return netip.Addr{}, err
	}
	for _, ip := range ips {
		if ip.Unmap().Is4() {
			return ip.Unmap(), nil
		}
	}
	if len(ips) == 0 {
		return netip.Addr{}, fmt.Errorf("host %s has no IP address", host)
	}
	return ips[0], nil
}

// interfaceAddr returns the local address most likely to be reachable from other nodes. It prefers a private IPv4 address,
// and falls back to any address that is neither loopback nor link-local.
func interfaceAddr() (netip.Addr, error) {
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return netip.Addr{}, fmt.Errorf("find an address to advertise: %w", err)
	}
	var best netip.Addr
	rank := 0
	for _, a := range addrs {
		prefix, err := netip.ParsePrefix(a.String())
		if err != nil {
			continue
		}
		if r := rankAddr(prefix.Addr()); r > rank {
			best, rank = prefix.Addr(), r
		}
	}
	if rank == 0 {
		return netip.Addr{}, errors.New("this machine has no IP address that other nodes can reach; set one with --advertise")
	}
	return best, nil
}

func rankAddr(ip netip.Addr) int {
	switch {
	case !ip.IsGlobalUnicast():
		return 0
	case ip.Is4() && ip.IsPrivate():
		return 4
	case ip.Is4():
		return 3
	case ip.IsPrivate():
		return 2
	}
	return 1
}

// A peer is authenticated only after its whole message has been read, so any client can make this node buffer data. These limits cap that
// memory, while still allowing the full state exchanges of a large cluster.
const (
	maxUnauthenticated      = 64
	maxUnauthenticatedBytes = 1 << 20
)

var errTooLong = errors.New("gossip stream exceeds the size limit")

// admit forwards incoming streams until done is closed. At most maxUnauthenticated streams may be open at a time. admit closes any further
// streams, and their senders retry later.
func admit(in <-chan net.Conn, out chan<- net.Conn, done <-chan struct{}) {
	slots := make(chan struct{}, maxUnauthenticated)
	for {
		var conn net.Conn
		select {
		case conn = <-in:
		case <-done:
			return
		}
		select {
		case slots <- struct{}{}:
		default:
			conn.Close()
			continue
		}
		s := &unauthenticatedConn{Conn: conn, left: maxUnauthenticatedBytes, leave: sync.OnceFunc(func() { <-slots })}
		select {
		case out <- s:
		case <-done:
			s.Close()
			return
		}
	}
}

// unauthenticatedConn is a stream with a limit on the number of bytes read.
type unauthenticatedConn struct {
	net.Conn
	left  int
	leave func()
}

func (s *unauthenticatedConn) Read(b []byte) (int, error) {
	if s.left <= 0 {
		return 0, errTooLong
	}
	n, err := s.Conn.Read(b[:min(len(b), s.left)])
	s.left -= n
	return n, err
}

func (s *unauthenticatedConn) Close() error {
	s.leave()
	return s.Conn.Close()
}
