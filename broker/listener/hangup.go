package listener

import (
	"errors"
	"net"
	"os"
	"syscall"
	"time"
)

// lookaheadTimeout is only a safeguard: a read does not block once the client has closed its socket.
const lookaheadTimeout = time.Second

// Lookahead lets a connection's reader find out whether the input has ended, without losing any of it.
type Lookahead struct {
	next [1]byte
	held int // 1 if next has been read from the connection and not yet taken
}

// Ended reports whether the client has closed the connection and all its input has been read. It returns false if it cannot tell.
// It changes the read deadline, and may read a byte, so the reader must call Take before each of its own reads.
func (l *Lookahead) Ended(c *Conn) bool {
	if l.held > 0 || !inspect(c.slot.socket, hungUp) {
		return false
	}
	// Only a read can tell whether data comes before the end, because TLS and WebSocket have their own buffers and closing messages.
	err := c.SetReadDeadline(time.Now().Add(lookaheadTimeout))
	if err == nil {
		l.held, err = c.Read(l.next[:])
	}
	return l.held == 0 && err != nil && !errors.Is(err, os.ErrDeadlineExceeded)
}

// Take moves the byte that Ended has read, if any, to p. It returns the number of bytes moved.
func (l *Lookahead) Take(p []byte) int {
	n := copy(p, l.next[:l.held])
	l.held -= n
	return n
}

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
