package listener

import (
	"net"
	"runtime"
	"testing"
	"time"
)

func TestLookaheadLosesNoInputOfAClosedConnection(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	client, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	socket, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	c := &Conn{Conn: withoutReadDeadline{socket}, slot: &slot{socket: socket}}

	var l Lookahead
	if l.Ended(c) {
		t.Fatal("an open connection has ended")
	}
	client.Write([]byte("a"))
	client.Close()
	for !inspect(socket, hungUp) {
		runtime.Gosched()
	}
	for range 2 {
		if l.Ended(c) {
			t.Fatal("the connection has ended before its input was taken")
		}
	}
	input := make([]byte, 2)
	n := l.Take(input)
	if string(input[:n]) != "a" || !l.Ended(c) {
		t.Fatalf("took %q, and Ended is %v", input[:n], l.Ended(c))
	}
}

// withoutReadDeadline keeps a slow machine from reaching a deadline before it starts to read.
type withoutReadDeadline struct{ net.Conn }

func (withoutReadDeadline) SetReadDeadline(time.Time) error { return nil }
