package httpserver

import (
	"container/list"
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/internal/wait"
)

// limiter limits the connections of a service. To admit a connection at the limit, it finds the address with the most idle connections and
// evicts that address's longest-idle connection. A new connection waits only if every existing connection has a request in progress.
type limiter struct {
	max       int
	penalties chan struct{} // semaphore for connections that have released their slot in Penalize
	stopping  chan struct{} // closed when the server shuts down

	mu      sync.Mutex
	changed sync.Cond // signaled when a connection closes or becomes idle, or a listener closes
	conns   map[*conn]struct{}
	idle    idleConns
}

func newLimiter(maxConns int) *limiter {
	penalties := make(chan struct{}, min(maxPenalties, maxConns)) // a low limit may be due to a shortage of file descriptors
	l := &limiter{max: maxConns, penalties: penalties, stopping: make(chan struct{}), conns: make(map[*conn]struct{})}
	l.idle.byAddr = make(map[netip.Addr]*source)
	l.changed.L = &l.mu
	return l
}

// connKey is the context key of a request's *conn.
type connKey struct{}

// install hooks into server to track which connections are busy. Only idle connections can be evicted. A connection counts as idle while
// the server waits for a request body, so that clients that never send a body cannot occupy every slot.
func (l *limiter) install(server *http.Server) {
	server.RegisterOnShutdown(func() { close(l.stopping) })
	server.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		return context.WithValue(ctx, connKey{}, connOf(c))
	}
	server.ConnState = func(c net.Conn, state http.ConnState) {
		if state == http.StateHijacked { // the handler that hijacked the connection applies its own limits
			connOf(c).release()
		}
	}
	next := server.Handler
	server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := r.Context().Value(connKey{}).(*conn)
		c.addBusy(1)
		defer c.addBusy(-1) // the connection counts as idle while http.Server drains any unread body
		if r.ContentLength != 0 {
			b := &body{ReadCloser: r.Body, conn: c}
			r.Body, w = b, bodyResponse{w, b}
		}
		next.ServeHTTP(w, r)
	})
}

// conn is a connection that counts against the limit.
type conn struct {
	net.Conn
	limiter *limiter
	from    netip.Addr

	// Guarded by the limiter's mu.
	busy      int           // requests in progress
	idle      *list.Element // position among the idle connections of the same address; nil if the connection cannot be evicted
	idleSince uint64        // the value of idleConns.clock when the connection became idle
}

func connOf(c net.Conn) *conn {
	if secured, ok := c.(*tls.Conn); ok {
		c = secured.NetConn()
	}
	return c.(*conn)
}

// NetConn returns the socket, like the method of tls.Conn.
func (c *conn) NetConn() net.Conn { return c.Conn }

func (c *conn) Close() error {
	defer c.release()
	return c.Conn.Close()
}

func (c *conn) release() {
	l := c.limiter
	l.mu.Lock()
	defer l.mu.Unlock()
	l.remove(c)
	l.changed.Broadcast()
}

func (c *conn) addBusy(requests int) {
	l := c.limiter
	l.mu.Lock()
	defer l.mu.Unlock()
	c.busy += requests
	if _, counted := l.conns[c]; counted && c.busy <= 0 {
		l.idle.add(c)
		l.changed.Broadcast()
	} else {
		l.idle.remove(c)
	}
}

// limitedListener is a listener whose connections count against the limit.
type limitedListener struct {
	net.Listener
	limiter *limiter
	closed  bool // guarded by the limiter's mu
}

func (l *limiter) wrap(ln net.Listener) *limitedListener {
	return &limitedListener{Listener: ln, limiter: l}
}

// Accept waits for a connection, and then for a slot.
func (ln *limitedListener) Accept() (net.Conn, error) {
	socket, err := ln.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &conn{Conn: socket, limiter: ln.limiter}
	if addr, err := netip.ParseAddrPort(socket.RemoteAddr().String()); err == nil {
		c.from = addr.Addr().Unmap()
	}
	evicted, ok := ln.admit(c)
	if evicted != nil {
		evicted.Conn.Close()
	}
	if !ok {
		socket.Close()
		return nil, net.ErrClosed
	}
	return c, nil
}

// Close also unblocks an Accept call that is waiting for a slot.
func (ln *limitedListener) Close() error {
	ln.limiter.mu.Lock()
	ln.closed = true
	ln.limiter.changed.Broadcast()
	ln.limiter.mu.Unlock()
	return ln.Listener.Close()
}

// admit gives c a slot. If it evicts another connection to make room, the caller must close that connection.
func (ln *limitedListener) admit(c *conn) (evicted *conn, ok bool) {
	l := ln.limiter
	l.mu.Lock()
	defer l.mu.Unlock()
	for len(l.conns) >= l.max {
		if ln.closed {
			return nil, false
		}
		if evicted = l.idle.next(); evicted != nil {
			l.remove(evicted)
			break
		}
		l.changed.Wait()
	}
	l.conns[c] = struct{}{}
	l.idle.add(c)
	return evicted, true
}

// remove frees the slot of c. The caller holds mu.
func (l *limiter) remove(c *conn) {
	delete(l.conns, c)
	l.idle.remove(c)
}

// maxPenalties is the maximum number of clients exempted from the connection limit during a failed-login penalty.
const maxPenalties = 250

// Penalize slows down password guessing by delaying the response to a failed login for auth.LoginPenalty. Only a server shutdown ends the
// delay early, not a disconnect. Up to maxPenalties delayed connections stop counting toward the connection limit, so that they do not lock
// out other clients. Those connections are closed after the response.
func Penalize(w http.ResponseWriter, r *http.Request) {
	var stopping chan struct{}
	if c, ok := r.Context().Value(connKey{}).(*conn); ok {
		stopping = c.limiter.stopping
		select {
		case c.limiter.penalties <- struct{}{}:
			defer func() { <-c.limiter.penalties }()
			w.Header().Set("Connection", "close")
			c.release()
		default:
		}
	}
	wait.Within(auth.LoginPenalty, stopping)
}

// body is a request body whose connection counts as idle during reads.
type body struct {
	io.ReadCloser
	conn  *conn
	ended atomic.Bool // a read has reached the end or has failed
}

func (b *body) Read(p []byte) (int, error) {
	b.conn.addBusy(-1)
	defer b.conn.addBusy(1)
	n, err := b.ReadCloser.Read(p)
	if err != nil {
		b.ended.Store(true)
	}
	return n, err
}

// bodyResponse is the response to a request with a body. http.Server reads the rest of that body before it sends the response headers, so
// the connection counts as idle during writes until the handler has read the body.
type bodyResponse struct {
	http.ResponseWriter
	body *body
}

// Unwrap gives http.ResponseController access to the underlying response.
func (r bodyResponse) Unwrap() http.ResponseWriter { return r.ResponseWriter }

func (r bodyResponse) Write(p []byte) (int, error) {
	if !r.body.ended.Load() {
		r.body.conn.addBusy(-1)
		defer r.body.conn.addBusy(1)
	}
	return r.ResponseWriter.Write(p)
}

// FlushError is called by http.ResponseController.Flush.
func (r bodyResponse) FlushError() error {
	if !r.body.ended.Load() {
		r.body.conn.addBusy(-1)
		defer r.body.conn.addBusy(1)
	}
	return http.NewResponseController(r.ResponseWriter).Flush()
}
