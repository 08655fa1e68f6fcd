package listener

import (
	"bytes"
	"errors"
	"net"
	"os"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/gobwas/ws"
)

const (
	closeTimeout = 5 * time.Second  // time limit for writing a close frame or an HTTP response
	pongTimeout  = 30 * time.Second // for writing pongs
	// maxPongBytes limits the size of the queued pongs. Above the limit, older pongs are dropped, as RFC 6455, section 5.5.3
	// allows.
	maxPongBytes = 2 << 10
	// coalesceBytes is how much of a payload is copied behind the frame header, so that both go out in one write.
	coalesceBytes = 16<<10 - ws.MaxHeaderSize
)

// wsConn presents the messages of a WebSocket as a net.Conn. Reading may continue after a timeout. Only one goroutine may read at a time. A
// read never waits for a write.
type wsConn struct {
	net.Conn
	opts   *WebSocketOptions
	remote net.Addr

	// Used only by Read.
	decoder wsDecoder
	early   []byte        // input that arrived with the upgrade request
	idle    time.Duration // time spent waiting for input since the last byte
	readErr error

	writeMu  sync.Mutex // held while a frame is written; taken before mu
	writeErr error      // the first write error; all later writes fail too, because a partial frame may have been sent

	mu            sync.Mutex
	readDeadline  time.Time // as set by the handler
	writeDeadline time.Time // as set by the handler
	idleDeadline  time.Time // deadline of the latest read; zero without an idle timeout
	pongs         []byte    // pending pong frames; nonempty only if sendPongs has been started
	closeStatus   ws.StatusCode
	inputEnded    bool // closeStatus is final
	closing       bool
}

func newWSConn(nc net.Conn, opts *WebSocketOptions, early []byte) *wsConn {
	c := &wsConn{Conn: nc, opts: opts, remote: nc.RemoteAddr(), early: early, closeStatus: ws.StatusNormalClosure}
	c.decoder = wsDecoder{maxMessage: opts.MaxFrameSize, rejectText: opts.RejectText, onPing: c.queuePong}
	return c
}

func (c *wsConn) RemoteAddr() net.Addr { return c.remote }

// Read returns the data of the client's messages, and io.EOF after its close frame. The server delays its own close frame until the
// connection is closed, so the handler can still write its final bytes.
func (c *wsConn) Read(p []byte) (int, error) {
	for c.readErr == nil && len(p) > 0 {
		n, err := c.readRaw(p)
		n, end := c.decoder.decode(p[:n])
		if limit := c.opts.IdleTimeout; limit > 0 && c.idle >= limit && errors.Is(err, os.ErrDeadlineExceeded) {
			end = violation(ws.StatusNormalClosure, "no input for %v; enable heartbeats or raise ws_opts.idle_timeout", limit)
		}
		if end != nil {
			c.mu.Lock()
			c.closeStatus, c.inputEnded = end.status, true
			c.mu.Unlock()
			c.readErr, err = end.err, nil
		}
		if n > 0 || err != nil {
			return n, err
		}
	}
	return 0, c.readErr
}

// readRaw reads undecoded input. Only the time spent here counts toward the idle timeout, so the client is not disconnected when
// backpressure keeps the handler from reading.
func (c *wsConn) readRaw(p []byte) (int, error) {
	if len(c.early) > 0 {
		n := copy(p, c.early)
		c.early = c.early[n:]
		return n, nil
	}
	if c.opts.IdleTimeout == 0 {
		return c.Conn.Read(p)
	}
	start := time.Now()
	c.mu.Lock()
	c.idleDeadline = start.Add(c.opts.IdleTimeout - c.idle)
	err := c.applyReadDeadline()
	c.mu.Unlock()
	if err != nil {
		return 0, err
	}
	n, err := c.Conn.Read(p)
	c.idle += time.Since(start)
	if n > 0 {
		c.idle = 0
	}
	return n, err
}

// applyReadDeadline sets the socket's read deadline to the earlier of the handler's deadline and the idle deadline. The caller holds mu.
func (c *wsConn) applyReadDeadline() error {
	deadline := c.readDeadline
	if deadline.IsZero() || (!c.idleDeadline.IsZero() && c.idleDeadline.Before(deadline)) {
		deadline = c.idleDeadline
	}
	return c.Conn.SetReadDeadline(deadline)
}

func (c *wsConn) SetReadDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.readDeadline = t
	return c.applyReadDeadline()
}

func (c *wsConn) SetWriteDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.writeDeadline = t
	return c.Conn.SetWriteDeadline(t)
}

func (c *wsConn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// Write sends p as one message. Invalid UTF-8 is always sent as binary, because browsers drop the connection on invalid text.
func (c *wsConn) Write(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	op := ws.OpBinary
	if c.opts.TextFrames && utf8.Valid(p) {
		op = ws.OpText
	}
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	if err := c.writeFrame(op, p); err != nil {
		return 0, err
	}
	return len(p), nil
}

var frameBuffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}

// writeFrame writes one frame. The caller holds writeMu.
func (c *wsConn) writeFrame(op ws.OpCode, payload []byte) error {
	buf := frameBuffers.Get().(*bytes.Buffer)
	defer frameBuffers.Put(buf)
	buf.Reset()
	ws.WriteHeader(buf, ws.Header{Fin: true, OpCode: op, Length: int64(len(payload))}) // a bytes.Buffer never fails
	n, _ := buf.Write(payload[:min(len(payload), coalesceBytes)])
	c.writeRaw(buf.Bytes())
	c.writeRaw(payload[n:])
	return c.writeErr
}

// writeRaw writes b without framing. The caller holds writeMu.
func (c *wsConn) writeRaw(b []byte) {
	if c.writeErr == nil && len(b) > 0 {
		_, c.writeErr = c.Conn.Write(b)
	}
}

// queuePong queues a pong for another goroutine to send. The write may block for a long time, and must not hold up the reader.
func (c *wsConn) queuePong(payload []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.pongs) == 0 {
		go c.sendPongs()
	} else if len(c.pongs) > maxPongBytes {
		c.pongs = c.pongs[:0]
	}
	c.pongs = append(c.pongs, ws.MustCompileFrame(ws.NewPongFrame(payload))...)
}

// sendPongs writes the queued pongs. It sets its own write deadline, because the handler's last deadline may have passed. If sending fails,
// the next Write returns the error.
func (c *wsConn) sendPongs() {
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	c.writeRaw(c.takePongs())
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.closing {
		c.Conn.SetWriteDeadline(c.writeDeadline) // ignore the error: it means that the socket is closed, which the next write reports
	}
}

func (c *wsConn) takePongs() (pongs []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.closing {
		c.Conn.SetWriteDeadline(time.Now().Add(pongTimeout))
	}
	pongs, c.pongs = c.pongs, nil
	return pongs
}

func (c *wsConn) setHandlerStatus(status CloseStatus) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.inputEnded {
		c.closeStatus = ws.StatusCode(status)
	}
}

// sendClose sends the close frame after any write in progress. It ignores errors, because the socket is about to be closed.
func (c *wsConn) sendClose() {
	payload := c.beginClose()
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	c.writeClose(payload)
}

// beginClose sets a deadline for all further writes, and returns the close frame's payload.
func (c *wsConn) beginClose() []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closing = true
	c.Conn.SetWriteDeadline(time.Now().Add(closeTimeout))
	if c.closeStatus == 0 {
		return nil
	}
	return ws.NewCloseFrameBody(c.closeStatus, "")
}

// writeClose writes the close frame, which is always the last frame. The caller holds writeMu.
func (c *wsConn) writeClose(payload []byte) {
	c.writeRaw(c.takePongs())
	c.writeFrame(ws.OpClose, payload)
	c.writeErr = net.ErrClosed
}

// Close closes the connection and interrupts any write in progress. If no write is in progress, Close first sends the close frame. This
// mirrors how tls.Conn sends its close alert.
func (c *wsConn) Close() error {
	if c.writeMu.TryLock() {
		c.writeClose(c.beginClose())
		c.writeMu.Unlock()
	}
	return c.Conn.Close()
}
