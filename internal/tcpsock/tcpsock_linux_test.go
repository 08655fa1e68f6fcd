package tcpsock

import (
	"io"
	"net"
	"testing"
)

func TestSmallSegmentsApplyInBothDirections(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	defer l.Close()
	client, err := (&net.Dialer{ControlContext: Control}).DialContext(WithSmallSegments(t.Context()), "tcp", l.Addr().String())
	must(err)
	defer client.Close()
	server, err := l.Accept()
	must(err)
	defer server.Close()
	const segments = 8
	for _, pair := range [][2]net.Conn{{client, server}, {server, client}} {
		data := make([]byte, segments*smallSegmentBytes)
		_, err = pair[0].Write(data)
		must(err)
		_, err = io.ReadFull(pair[1], data)
		must(err)
		if c, ok := Count(pair[0]); !ok || c.Sent < segments {
			t.Errorf("%d bytes took %d segments (known: %t), want at least %d", len(data), c.Sent, ok, segments)
		}
	}
	must(client.Close())
	if _, ok := Count(client); ok {
		t.Error("a closed socket has counters")
	}
}
