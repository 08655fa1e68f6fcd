package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/warrenmq/warren/internal/hostaddr"
)

// listen opens the sockets. ctx limits the lookups, and streams is the lifetime of outgoing connections.
func (m *Membership) listen(ctx, streams context.Context, logger *log.Logger) (memberlist.Transport, error) {
	bound, port, err := m.bindAddr(ctx)
	if err != nil {
		return nil, fmt.Errorf("gossip address %q: %w", m.cfg.BindAddr, err)
	}
	advertised, advertisedPort, err := m.advertise(ctx, bound)
	if err != nil {
		return nil, err
	}
	ended := make(chan struct{})
	t := &socketTransport{
		bound: bound, advertised: advertised, dial: m.dialer(streams), logger: logger,
		packets: make(chan *memberlist.Packet), streams: make(chan net.Conn), end: sync.OnceFunc(func() { close(ended) }),
	}
	if host, _, _ := net.SplitHostPort(m.cfg.BindAddr); host != "" && bound.IP() == netip.IPv4Unspecified() {
		if t.family = "4"; !advertised.IP().Unmap().Is4() {
			return nil, fmt.Errorf("gossip address %s accepts only IPv4, but this node advertises %s; set gossip = :%d", m.cfg.BindAddr, advertised.IP(), port)
		}
	}
	// TCP and UDP must use the same port. If the kernel picks the TCP port, the same UDP port may be taken, so allow retries.
	attempts := 1
	if port == 0 {
		attempts = 10
	}
	for range attempts {
		if err = t.bind(port); err == nil {
			break
		}
	}
	if err != nil {
		return nil, fmt.Errorf("listen for gossip on %s: %w", m.cfg.BindAddr, err)
	}
	t.advertisedPort = cmp.Or(advertisedPort, t.open.Load().port)
	m.sockets.Store(t)
	if name := advertised.Name(); name != "" {
		m.table.update(func(self *Member) { self.seed = net.JoinHostPort(name, strconv.Itoa(t.advertisedPort)) })
	}
	if len(m.cfg.Key) > 0 {
		return t, nil
	}
	checked := newPlaintextTransport(t, m.log)
	go checked.forward(ended)
	return checked, nil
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

// bindAddr parses BindAddr and resolves its host name.
func (m *Membership) bindAddr(ctx context.Context) (*hostaddr.Host, int, error) {
	host, portText, err := net.SplitHostPort(m.cfg.BindAddr)
	if err != nil {
		return nil, 0, err
	}
	port, err := strconv.ParseUint(portText, 10, 16)
	if err != nil {
		return nil, 0, fmt.Errorf("invalid port %q", portText)
	}
	bound, err := m.cfg.machine().Find(ctx, cmp.Or(host, "0.0.0.0"))
	return bound, int(port), err
}

// advertise returns the address to announce to other nodes. Port 0 stands for the bound port.
func (m *Membership) advertise(ctx context.Context, bound *hostaddr.Host) (host *hostaddr.Host, port int, err error) {
	addr := m.cfg.AdvertiseAddr
	if addr == "" {
		if bound.IP().IsUnspecified() {
			bound, err = m.cfg.machine().Find(ctx, "")
		}
		return bound, 0, err
	}
	name, portText, err := net.SplitHostPort(addr)
	if err != nil { // the port is optional
		name, portText = strings.Trim(addr, "[]"), "0"
	}
	if host, err = m.cfg.machine().Find(ctx, name); err != nil {
		return nil, 0, fmt.Errorf("advertised gossip address %q: %w", addr, err)
	}
	if host.IP() == bound.IP() {
		host = bound // the node must not announce a new address unless its sockets move there
	}
	port, err = strconv.Atoi(portText)
	return host, port, err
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
