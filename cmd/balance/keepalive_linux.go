package balance

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// detectDeadPeer makes the kernel close a connection whose peer has disappeared without closing it.
func detectDeadPeer(c net.Conn) {
	t, ok := c.(*net.TCPConn)
	if !ok {
		return
	}
	// If an option cannot be set, the system default applies, and a dead peer is only detected later.
	_ = t.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: deadPeerTimeout / 2, Interval: time.Second, Count: int(deadPeerTimeout / 2 / time.Second)})
	if raw, err := t.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(deadPeerTimeout/time.Millisecond))
		})
	}
}
