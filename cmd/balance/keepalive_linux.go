package balance

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// setUserTimeout limits the time for which sent data may stay unacknowledged.
func setUserTimeout(c *net.TCPConn) {
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(deadPeerTimeout/time.Millisecond))
		})
	}
}
