package httpserver

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/cluster/peer/memconn"
)

// fakeListener accepts the connections that a test sends to it.
type fakeListener chan net.Conn

func (v fakeListener) Accept() (net.Conn, error) {
	if c, ok := <-v; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}
func (v fakeListener) Close() error   { return nil }
func (v fakeListener) Addr() net.Addr { return nil }

// fakeConn is a connection that carries no data.
type fakeConn struct {
	net.Conn
	from   string
	closed bool
}

func (v *fakeConn) RemoteAddr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(v.from + ":1"))
}
func (v *fakeConn) Close() error { v.closed = true; return nil }

func TestEvictionOrder(t *testing.T) {
	for _, c := range []struct {
		name    string
		from    []string // the clients' addresses, in order of arrival
		busy    []int    // the busy clients, as indexes into the "from" list
		evicted int
	}{
		{"the oldest of the address with the most", []string{"10.0.0.1", "10.0.0.2", "10.0.0.2", "10.0.0.3"}, nil, 1},
		{"not a busy connection", []string{"10.0.0.1", "10.0.0.2", "10.0.0.2", "10.0.0.2"}, []int{1}, 2},
		{"busy connections do not count against their address", []string{"10.0.0.1", "10.0.0.2", "10.0.0.2", "10.0.0.2"}, []int{1, 2}, 0},
		{"the oldest of all", []string{"10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.4"}, []int{0}, 1},
	} {
		incoming := make(fakeListener, 1)
		in := newLimiter(len(c.from)).wrap(incoming)
		var fakes []*fakeConn
		var conns []net.Conn
		for _, from := range append(c.from, "10.0.0.9") {
			if len(fakes) == len(c.from) {
				for _, i := range c.busy {
					conns[i].(*conn).addBusy(1)
				}
			}
			v := &fakeConn{from: from}
			fakes = append(fakes, v)
			incoming <- v
			accepted, err := in.Accept()
			if err != nil {
				t.Fatal(err)
			}
			conns = append(conns, accepted)
		}
		for i, v := range fakes {
			if v.closed != (i == c.evicted) {
				t.Errorf("%s: connection %d closed: %v, want %d to be evicted", c.name, i, v.closed, c.evicted)
			}
		}
	}
}

func TestNewConnectionWaitsWhileAllAreBusy(t *testing.T) {
	for name, change := range map[string]func(*limitedListener, *conn){
		"until a request finishes":  func(_ *limitedListener, first *conn) { first.addBusy(-1) },
		"until a connection closes": func(_ *limitedListener, first *conn) { first.Close() },
		"until the listener closes": func(in *limitedListener, _ *conn) { in.Close() },
	} {
		synctest.Test(t, func(t *testing.T) {
			incoming := make(fakeListener, 2)
			in := newLimiter(1).wrap(incoming)
			incoming <- &fakeConn{from: "10.0.0.1"}
			incoming <- &fakeConn{from: "10.0.0.1"}
			first, err := in.Accept()
			if err != nil {
				t.Fatal(err)
			}
			first.(*conn).addBusy(1)
			admitted := make(chan error, 1)
			go func() {
				_, err := in.Accept()
				admitted <- err
			}()
			synctest.Wait()
			if len(admitted) > 0 {
				t.Errorf("%s: a connection was admitted too early: %v", name, <-admitted)
			}
			change(in, first.(*conn))
			if err := <-admitted; (err != nil) != (name == "until the listener closes") {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}

func TestStalledRequestBodyDoesNotLockOutOtherClients(t *testing.T) {
	for name, handler := range map[string]http.HandlerFunc{
		"is read":    func(_ http.ResponseWriter, r *http.Request) { io.Copy(io.Discard, r.Body) },
		"is ignored": func(http.ResponseWriter, *http.Request) {},
		// http.Server reads the rest of the request body before it sends the first byte of a response.
		"is ignored before a long response": func(w http.ResponseWriter, _ *http.Request) { w.Write(make([]byte, 8<<10)) },
		"is ignored before a flush":         func(w http.ResponseWriter, _ *http.Request) { http.NewResponseController(w).Flush() },
	} {
		synctest.Test(t, func(t *testing.T) {
			network := memconn.New()
			ln, err := network.Listen("n:80")
			if err != nil {
				t.Fatal(err)
			}
			limiter := newLimiter(1)
			server := &http.Server{Handler: handler, ReadTimeout: time.Minute}
			limiter.install(server)
			ended := make(chan error, 1)
			go func() { ended <- server.Serve(limiter.wrap(ln)) }()
			dial := network.Dialer("client")
			withholding, err := dial(t.Context(), "n:80")
			if err != nil {
				t.Fatal(err)
			}
			defer withholding.Close()
			fmt.Fprint(withholding, "POST / HTTP/1.1\r\nHost: n\r\nContent-Length: 5\r\n\r\n")
			synctest.Wait()
			begin := time.Now()
			honest, err := dial(t.Context(), "n:80")
			if err != nil {
				t.Fatal(err)
			}
			defer honest.Close()
			fmt.Fprint(honest, "POST / HTTP/1.1\r\nHost: n\r\nContent-Length: 5\r\n\r\nhello")
			r, err := http.ReadResponse(bufio.NewReader(honest), nil)
			if err != nil || r.StatusCode != http.StatusOK || time.Since(begin) > time.Second {
				t.Errorf("where the body %s: after %v %v, %v", name, time.Since(begin), r, err)
			}
			if err := server.Close(); err != nil {
				t.Error(err)
			}
			if err := <-ended; err != http.ErrServerClosed {
				t.Error(err)
			}
			synctest.Sleep(time.Second) // http.Server lingers on a connection whose request body is unfinished
		})
	}
}

// A client in the accept queue waits until each client ahead of it has evicted a connection, so an eviction must be cheap at any limit.
func BenchmarkEviction(b *testing.B) {
	for _, limit := range []int{100, 1000} {
		b.Run(fmt.Sprint(limit), func(b *testing.B) {
			incoming := make(fakeListener, 1)
			in := newLimiter(limit).wrap(incoming)
			accept := func() {
				incoming <- &fakeConn{from: "10.0.0.1"}
				if _, err := in.Accept(); err != nil {
					b.Fatal(err)
				}
			}
			for range limit {
				accept()
			}
			for b.Loop() {
				accept()
			}
		})
	}
}
