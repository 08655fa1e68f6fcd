package membership

import (
	"errors"
	"io"
	"net"
	"testing"
)

func TestUnauthenticatedStreamsAreLimited(t *testing.T) {
	in, out, done := make(chan net.Conn), make(chan net.Conn), make(chan struct{})
	ended := make(chan struct{})
	go func() {
		admit(in, out, done)
		close(ended)
	}()
	var inside []net.Conn
	arrive := func() (far net.Conn) {
		near, far := net.Pipe()
		in <- near
		return far
	}
	first := arrive()
	inside = append(inside, <-out)
	for len(inside) < maxUnauthenticated {
		arrive()
		inside = append(inside, <-out)
	}
	if _, err := arrive().Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("one too many: %v, want it closed", err)
	}
	go first.Write(make([]byte, maxUnauthenticatedBytes+1))
	if n, err := io.Copy(io.Discard, inside[0]); n != maxUnauthenticatedBytes || !errors.Is(err, errTooLong) {
		t.Errorf("%d bytes read, %v", n, err)
	}
	for range 2 { // memberlist closes some connections twice
		inside[0].Close()
	}
	arrive()
	(<-out).Close()
	close(done)
	<-ended
}
