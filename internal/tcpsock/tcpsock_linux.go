package tcpsock

import (
	"errors"
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// limitSegments must precede the connection attempt, which announces the limit to the other side.
func limitSegments(socket syscall.RawConn, bytes int) (err error) {
	closed := socket.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_MAXSEG, bytes) })
	return errors.Join(closed, err)
}

// Count returns a connection's counters. It returns false unless conn is an open TCP socket.
func Count(conn net.Conn) (c Counters, ok bool) {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return c, false
	}
	socket, err := tcp.SyscallConn()
	if err != nil {
		return c, false
	}
	var info *unix.TCPInfo
	closed := socket.Control(func(fd uintptr) { info, err = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) })
	if closed != nil || err != nil {
		return c, false
	}
	return Counters{Sent: info.Data_segs_out, Lost: info.Total_retrans - info.Dsack_dups}, true
}
