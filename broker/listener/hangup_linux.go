package listener

import "golang.org/x/sys/unix"

// hungUp sees the end of the input even behind unread data, such as a heartbeat or the closing alert of TLS.
func hungUp(fd uintptr) bool {
	ready, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 0)
	return err == nil && ready > 0
}
