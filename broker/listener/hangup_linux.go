package listener

import "golang.org/x/sys/unix"

// hungUp reports whether the peer has closed the socket, even if unread data remains, such as a heartbeat or a TLS close_notify alert.
func hungUp(fd uintptr) bool {
	ready, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 0)
	return err == nil && ready > 0
}
