package listener

import (
	"container/list"
	"context"
	"crypto/tls"
	"io"
	"net"
	"sync"
	"time"

	"github.com/warrenmq/warren/internal/wait"
)

// linger closes sockets without a TCP reset. The kernel sends a reset if a socket is closed with unread input, or if input arrives after
// the close. The client's writes then fail, and the client may lose the server's final frames. To avoid that, linger half-closes the socket
// and discards input until the client closes too. Lingering sockets do not count against the connection or handshake limits.
type linger struct {
	slots   chan struct{} // semaphore for lingering sockets; when it is full, further sockets are closed at once
	timeout time.Duration
	bytes   int64
}

// halfCloser is a TCP socket.
type halfCloser interface{ CloseWrite() error }

// lingerAtShutdown is the maximum time that a socket lingers after the server stops.
const lingerAtShutdown = 200 * time.Millisecond

// newLingers returns two pools of lingering sockets: one for graceful closes of logged-in connections, and one for all other closes.
// Together they stay well within the node's reserve of file descriptors.
func newLingers(cfg *Config) (graceful, other *linger) {
	return &linger{make(chan struct{}, min(512, 1+cfg.MaxConnections/4)), 10 * time.Second, 128 << 20},
		&linger{make(chan struct{}, min(64, 1+cfg.MaxHandshakes/4)), time.Second, 1 << 20}
}

// close closes the client connection, which is either the accepted socket or a layer on top of it, such as TLS.
func (l *linger) close(ctx context.Context, client, socket net.Conn) {
	defer client.Close()
	half, ok := socket.(halfCloser)
	if !ok {
		return // not TCP, so there is no reset
	}
	select {
	case l.slots <- struct{}{}:
		defer func() { <-l.slots }()
	default:
		return
	}
	if secured, ok := client.(*tls.Conn); ok && secured.ConnectionState().HandshakeComplete && secured.CloseWrite() != nil {
		return
	}
	if half.CloseWrite() != nil || socket.SetReadDeadline(time.Now().Add(l.timeout)) != nil {
		return
	}
	defer context.AfterFunc(ctx, func() { socket.SetReadDeadline(time.Now().Add(lingerAtShutdown)) })()
	l.discard(socket)
}

// discard drops input until the client closes, the read deadline passes or the byte limit is reached. It ignores the error, because the
// caller closes the socket in every case.
func (l *linger) discard(socket net.Conn) { io.CopyN(io.Discard, socket, l.bytes) }

// discardUntil discards input until the server's final frames are written. A client that is blocked in a write might otherwise never read
// those frames.
func (l *linger) discardUntil(written <-chan struct{}, socket net.Conn) {
	var discarding sync.WaitGroup
	if socket.SetReadDeadline(time.Time{}) == nil {
		discarding.Go(func() { l.discard(socket) })
	}
	<-written
	socket.SetReadDeadline(time.Unix(1, 0))
	discarding.Wait()
}

// closeWaiters holds the sockets that the server keeps open so that their clients can close them first. See Conn.LetClientCloseFirst.
//
// The connection's other resources are released before the wait, and a shutdown ends it.
type closeWaiters struct {
	limit int
	bytes int64 // input that is discarded per socket

	mu      sync.Mutex
	sockets list.List // of net.Conn, oldest first
}

func newCloseWaiters(cfg *Config) *closeWaiters {
	return &closeWaiters{limit: min(512, 1+cfg.MaxConnections/4), bytes: 128 << 20}
}

// await discards input until the client closes the connection, the timeout passes or ctx ends. It reads through the connection's layers,
// because a client that has sent a TLS close_notify or a WebSocket close frame may wait for the server's.
func (w *closeWaiters) await(ctx context.Context, client, socket net.Conn, timeout time.Duration) {
	if _, isTCP := socket.(halfCloser); !isTCP || client.SetReadDeadline(time.Now().Add(timeout)) != nil {
		return
	}
	defer w.remove(w.add(socket))
	defer wait.AfterFunc(ctx, func() { client.SetReadDeadline(time.Unix(1, 0)) })()
	io.CopyN(io.Discard, client, w.bytes) // the caller closes the socket in every case
}

// add registers a socket. At the limit, it closes the oldest one, whose client has had the most time to read the last frame. Clients that
// never close their sockets therefore cannot deny the wait to other clients.
func (w *closeWaiters) add(socket net.Conn) *list.Element {
	var oldest net.Conn
	w.mu.Lock()
	if w.sockets.Len() >= w.limit {
		oldest = w.sockets.Remove(w.sockets.Front()).(net.Conn)
	}
	e := w.sockets.PushBack(socket)
	w.mu.Unlock()
	if oldest != nil {
		oldest.Close()
	}
	return e
}

func (w *closeWaiters) remove(e *list.Element) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.sockets.Remove(e) // does nothing if add has removed it
}
