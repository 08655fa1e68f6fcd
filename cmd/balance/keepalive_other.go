//go:build !linux

package balance

import (
	"net"
	"time"
)

// detectDeadPeer makes the kernel close a connection whose peer has disappeared without closing it.
func detectDeadPeer(c net.Conn) {
	if t, ok := c.(*net.TCPConn); ok {
		// If an option cannot be set, the system default applies, and a dead peer is only detected later.
		_ = t.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: deadPeerTimeout / 2, Interval: time.Second, Count: int(deadPeerTimeout / 2 / time.Second)})
	}
}
