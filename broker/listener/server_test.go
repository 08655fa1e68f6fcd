package listener

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"testing"
	"time"
)

func newTestServer(t *testing.T, cfg Config) *Server {
	t.Helper()
	cfg.Logger = slog.New(slog.DiscardHandler)
	s, err := NewServer(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func listenLoopback(t *testing.T) net.Listener {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	return ln
}

func dial(t *testing.T, addr net.Addr) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", addr.String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// There is only one handshake slot, so the second client is served only if the slot is released after the panic.
func TestServeSurvivesAPanicAndStopsWhenAListenerFails(t *testing.T) {
	plain, proxied := listenLoopback(t), listenLoopback(t)
	handle := func(ctx context.Context, c *Conn) {
		if isLoopback(c.RemoteAddr()) {
			panic("bug")
		}
		io.WriteString(c, c.RemoteAddr().String())
		plain.Close()
		<-ctx.Done()
	}
	s, served := newTestServer(t, Config{MaxHandshakes: 1, HandshakeTimeout: time.Hour, TLSTimeout: time.Hour}), make(chan error, 1)
	go func() {
		served <- s.Serve(t.Context(), handle, Endpoint{Listener: plain}, Endpoint{Listener: proxied, Proxy: ProxyProtocol{On: true}})
	}()
	if got, err := io.ReadAll(dial(t, plain.Addr())); len(got) > 0 || err != nil {
		t.Errorf("after a panic, the client read %q, %v", got, err)
	}
	client := dial(t, proxied.Addr())
	io.WriteString(client, "PROXY TCP4 192.0.2.1 198.51.100.1 56324 5672\r\n")
	if got, err := io.ReadAll(client); string(got) != "192.0.2.1:56324" || err != nil {
		t.Errorf("the client read %q, %v", got, err)
	}
	if err := <-served; !errors.Is(err, net.ErrClosed) {
		t.Errorf("Serve returned %v", err)
	}
}
