package listener

import (
	"io"
	"net"
	"testing"
)

func TestHungUpTellsAClosedSocketFromUnreadInput(t *testing.T) {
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
	c := &Conn{Conn: socket, slot: &slot{socket: socket}}

	client.Write([]byte("ab"))
	if _, err := c.Read(make([]byte, 1)); err != nil || c.HungUp() {
		t.Fatalf("with unread input: HungUp is %v, error %v", c.HungUp(), err)
	}
	client.Close()
	if rest, err := io.ReadAll(c); string(rest) != "b" || !c.HungUp() {
		t.Fatalf("after the close: read %q, HungUp is %v, error %v", rest, c.HungUp(), err)
	}
}
