package listener

import (
	"net"
	"syscall"
)

// HungUp reports whether the client has closed or reset its side of the connection. It does not block or consume input.
// It returns false if it cannot tell.
func (c *Conn) HungUp() bool { return inspect(c.slot.socket, hungUp) }

// inspect calls check with a socket's file descriptor. It returns false if there is no descriptor.
func inspect(socket net.Conn, check func(fd uintptr) bool) (result bool) {
	sc, ok := socket.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := sc.SyscallConn()
	if err != nil {
		return false
	}
	err = raw.Control(func(fd uintptr) { result = check(fd) })
	return result && err == nil
}
