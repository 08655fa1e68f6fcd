package listener

import (
	"container/list"
	"context"
	"io"
	"net"
	"sync"
	"time"

	"github.com/warrenmq/warren/internal/wait"
)

// closeWaiters holds the sockets that the server keeps open so that their clients can close them first. See Conn.LetClientCloseFirst.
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
