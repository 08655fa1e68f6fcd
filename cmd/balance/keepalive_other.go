//go:build !linux

package balance

import (
	"net"
	"time"
)

// detectDeadPeer makes the kernel close c if the peer silently disappears.
func detectDeadPeer(c net.Conn) {
	if t, ok := c.(*net.TCPConn); ok {
		// Ignore errors. The system defaults also detect a dead peer, but more slowly.
		_ = t.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: deadPeerTimeout / 2, Interval: time.Second, Count: int(deadPeerTimeout / 2 / time.Second)})
	}
}
