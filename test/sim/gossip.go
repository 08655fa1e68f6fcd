package sim

import (
	"io"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/warrenmq/warren/cluster/membership/memnet"
	"github.com/warrenmq/warren/cluster/peer/memconn"
)

// gossipTransport applies the firewall rules, impairments and CPU quotas of the cluster's TCP network to gossip.
type gossipTransport struct {
	port *atomic.Pointer[memnet.Transport] // replaced when the node restarts within its process
	m    *Machine
}

func (t gossipTransport) FinalAdvertiseAddr(ip string, port int) (net.IP, int, error) {
	return t.port.Load().FinalAdvertiseAddr(ip, port)
}

func (t gossipTransport) PacketCh() <-chan *memberlist.Packet { return t.port.Load().PacketCh() }
func (t gossipTransport) StreamCh() <-chan net.Conn           { return t.port.Load().StreamCh() }
func (t gossipTransport) Shutdown() error                     { return t.port.Load().Shutdown() }

func (t gossipTransport) WriteTo(b []byte, to string) (time.Time, error) {
	rule, path := t.m.c.network.Faults(t.m.host, t.m.c.addresses.route(to))
	if (rule != nil && !rule.OnlyNew) || !path.Fits(len(b)) || rand.Float64() < path.Loss {
		return time.Now(), nil
	}
	delay := max(t.m.c.throttledFor(path.From), t.m.c.throttledFor(path.To))
	port := t.port.Load()
	if delay <= 0 {
		return port.WriteTo(b, to)
	}
	b = slices.Clone(b)
	time.AfterFunc(delay, func() {
		if _, err := port.WriteTo(b, to); err != nil {
			t.m.c.failure("%s: gossip: %v", t.m.Name, err)
		}
	})
	return time.Now(), nil
}

func (t gossipTransport) DialTimeout(to string, timeout time.Duration) (net.Conn, error) {
	rule, out := t.m.c.network.Faults(t.m.host, t.m.c.addresses.route(to))
	switch {
	case rule == nil:
	case rule.Refuse:
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
	default:
		time.Sleep(timeout)
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: os.ErrDeadlineExceeded}
	}
	conn, err := t.port.Load().DialTimeout(to, timeout)
	if err != nil {
		return nil, err
	}
	_, in := t.m.c.network.Faults(out.To, t.m.host)
	return &gossipConn{Conn: conn, in: in, out: out}, nil
}

// gossipConn is the dialing end of a gossip stream. Each direction stalls at the first write that is too large.
type gossipConn struct {
	net.Conn
	in, out memconn.Impairment
	stalled bool
}

func (c *gossipConn) Write(b []byte) (int, error) {
	if c.stalled = c.stalled || !c.out.Fits(len(b)); c.stalled {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func (c *gossipConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.in.Fits(n) {
		return n, err
	}
	if _, err := io.Copy(io.Discard, c.Conn); err != nil {
		return 0, err
	}
	return 0, os.ErrDeadlineExceeded
}
