package membership

import (
	"errors"
	"net"
	"sync"
)

// A peer is authenticated only after its whole message has been read, so any client can make this node buffer data. These limits cap that
// memory, while still allowing the full state exchanges of a large cluster.
const (
	maxUnauthenticated      = 64
	maxUnauthenticatedBytes = 1 << 20
)

var errTooLong = errors.New("gossip stream exceeds the size limit")

// admit forwards incoming streams until done is closed. At most maxUnauthenticated streams may be open at a time. admit closes any further
// streams, and their senders retry later.
func admit(in <-chan net.Conn, out chan<- net.Conn, done <-chan struct{}) {
	slots := make(chan struct{}, maxUnauthenticated)
	for {
		var conn net.Conn
		select {
		case conn = <-in:
		case <-done:
			return
		}
		select {
		case slots <- struct{}{}:
		default:
			conn.Close()
			continue
		}
		s := &unauthenticatedConn{Conn: conn, left: maxUnauthenticatedBytes, leave: sync.OnceFunc(func() { <-slots })}
		select {
		case out <- s:
		case <-done:
			s.Close()
			return
		}
	}
}

// unauthenticatedConn is a stream with a limit on the number of bytes read.
type unauthenticatedConn struct {
	net.Conn
	left  int
	leave func()
}

func (s *unauthenticatedConn) Read(b []byte) (int, error) {
	if s.left <= 0 {
		return 0, errTooLong
	}
	n, err := s.Conn.Read(b[:min(len(b), s.left)])
	s.left -= n
	return n, err
}

func (s *unauthenticatedConn) Close() error {
	s.leave()
	return s.Conn.Close()
}
