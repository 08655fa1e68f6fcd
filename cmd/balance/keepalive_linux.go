package balance

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// detectDeadPeer makes the kernel close c if the peer silently disappears.
func detectDeadPeer(c net.Conn) {
	t, ok := c.(*net.TCPConn)
	if !ok {
		return
	}
	// Ignore errors. The system defaults also detect a dead peer, but more slowly.
	_ = t.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: deadPeerTimeout / 2, Interval: time.Second, Count: int(deadPeerTimeout / 2 / time.Second)})
	if raw, err := t.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(deadPeerTimeout/time.Millisecond))
		})
	}
}
