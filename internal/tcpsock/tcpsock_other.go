//go:build !linux

package tcpsock

import (
	"net"
	"syscall"
)

// limitSegments leaves the socket as it is. Callers probe a connection before they rely on it.
func limitSegments(syscall.RawConn, int) error { return nil }

// Count returns false, because this system provides no counters.
func Count(net.Conn) (c Counters, ok bool) { return c, false }
