package listener

import (
	"context"
	"log/slog"
	"net"
	"testing"
	"time"
)

// socketPair returns both ends of a TCP connection.
func socketPair(t *testing.T) (client, server net.Conn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if client, err = net.Dial("tcp", l.Addr().String()); err != nil {
		t.Fatal(err)
	}
	if server, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close(); server.Close() })
	return client, server
}

// A client is not evicted while it waits for the node to respond or to read its input.
func TestClientWaitingForTheServerIsNotEvictedDuringHandshake(t *testing.T) {
	l := newHandshakeLimiter(&Config{MaxHandshakes: 1, HandshakeTimeout: 4 * time.Millisecond, Logger: slog.New(slog.DiscardHandler)})
	client, served := socketPair(t)
	s := l.acquire(t.Context(), served)
	acquires := func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		_, next := socketPair(t)
		return l.acquire(ctx, next) != nil
	}
	closed := func() bool { _, err := served.Write([]byte("x")); return err != nil }
	if acquires() || closed() {
		t.Error("a client was evicted before it was served")
	}
	if _, err := client.Write([]byte("h")); err != nil { // stands in for a TLS ClientHello
		t.Fatal(err)
	}
	if _, err := s.trackReads(served).Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	if acquires() || closed() {
		t.Error("a client was evicted while it waited for the response to its hello")
	}
	s.setTurn(clientTurn)
	if _, err := client.Write([]byte("AMQP")); err != nil {
		t.Fatal(err)
	}
	if _, err := served.Read(make([]byte, 1)); err != nil { // waits for the input to arrive, and leaves 3 bytes unread
		t.Fatal(err)
	}
	if acquires() || closed() {
		t.Error("a client with unread input was evicted")
	}
	if _, err := served.Read(make([]byte, 3)); err != nil {
		t.Fatal(err)
	}
	for begin := time.Now(); !closed(); acquires() {
		if time.Since(begin) > 3*time.Minute {
			t.Fatal("an idle client kept its slot")
		}
	}
}
