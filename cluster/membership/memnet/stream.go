package memnet

import (
	"net"
	"net/netip"
	"time"
)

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
	return &streamConn{Conn: nearEnd, local: from.at, remote: to.at},
		&streamConn{Conn: farEnd, local: to.at, remote: from.at}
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
		stalled = stalled || gone(from) || gone(to) || !from.net.passes(from.at.Addr(), to.at.Addr())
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

func gone(t *Transport) bool {
	select {
	case <-t.closed:
		return true
	default:
		return false
	}
}
