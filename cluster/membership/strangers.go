package membership

import (
	"errors"
	"net"
	"sync"
)

// Who opens a stream shows that it knows the cluster's secret only with the end of what it says: until then it is a
// stranger, of whom no more is kept than a large cluster needs.
const (
	strangersMax     = 64
	strangerBytesMax = 1 << 20
)

var errTooLong = errors.New("gossip stream exceeds the size limit")

// admit passes streams on until done is closed, at most strangersMax at a time. The others are closed: gossip tries again.
func admit(in <-chan net.Conn, out chan<- net.Conn, done <-chan struct{}) {
	places := make(chan struct{}, strangersMax)
	for {
		var conn net.Conn
		select {
		case conn = <-in:
		case <-done:
			return
		}
		select {
		case places <- struct{}{}:
		default:
			conn.Close()
			continue
		}
		s := &stranger{Conn: conn, left: strangerBytesMax, leave: sync.OnceFunc(func() { <-places })}
		select {
		case out <- s:
		case <-done:
			s.Close()
			return
		}
	}
}

// stranger is a stream of which only so much is read.
type stranger struct {
	net.Conn
	left  int
	leave func()
}

func (s *stranger) Read(b []byte) (int, error) {
	if s.left <= 0 {
		return 0, errTooLong
	}
	n, err := s.Conn.Read(b[:min(len(b), s.left)])
	s.left -= n
	return n, err
}

func (s *stranger) Close() error {
	s.leave()
	return s.Conn.Close()
}
