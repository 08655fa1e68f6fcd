package listener

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/auth"
)

// Conn is a client connection whose PROXY header and TLS handshake are complete. It holds a
// handshake slot until LoggedIn or EndHandshake is called. Its methods are safe for concurrent use.
type Conn struct {
	// The embedded Conn is the raw socket unless a layer such as TLS wraps it. To get vectored writes, pass this field to
	// net.Buffers.WriteTo instead of the enclosing struct.
	net.Conn
	TLS         *tls.ConnectionState // nil without TLS
	AcceptedAt  time.Time
	WebSocket   bool
	Credentials *auth.Credentials // HTTP Basic credentials of a WebSocket request; usually nil

	server    *Server
	slot      *slot
	graceful  atomic.Bool
	closeWait atomic.Int64 // the time.Duration given to LetClientCloseFirst

	serverTime stopwatch // how long the client has waited for this node during its login
}

// LoginDeadline is the time by which the client must have logged in. The handler enforces it. The time from AwaitServer to the next
// AwaitClient postpones the deadline, so that a slow node does not disconnect a prompt client. Call LoginDeadline again after such a wait.
func (c *Conn) LoginDeadline() time.Time {
	return c.AcceptedAt.Add(c.server.cfg.HandshakeTimeout).Add(c.serverTime.elapsed())
}

// AwaitClient records that the login has advanced by one step and is now waiting for the client. A client that then stays idle may be
// disconnected to free its handshake slot. Each call restarts the idle time, so call it once per step and not once per read, or a client
// could keep its slot by sending one byte at a time.
func (c *Conn) AwaitClient() {
	c.serverTime.stop()
	c.slot.setTurn(clientTurn)
}

// AwaitServer records that the client is waiting for this node, for example during a call to an authentication backend. The client cannot
// be disconnected as idle until the next AwaitClient.
func (c *Conn) AwaitServer() {
	c.serverTime.start()
	c.slot.setTurn(serverTurn)
	c.server.logins.pass()
}

// LoggedIn records a successful login and releases the handshake slot. Call it before reporting success, or the client could see its login
// succeed and then be disconnected as an idle pending login.
func (c *Conn) LoggedIn() {
	c.slot.loggedIn()
	c.server.logins.pass()
}

// EndHandshake releases the handshake slot. It is idempotent, and the server calls it when the
// handler returns.
func (c *Conn) EndHandshake() { c.slot.release() }

// BeginPenalty frees the handshake slot during the penalty delay for a failed login. The client still counts toward the per-address limit.
// Call the returned function when the penalty is over.
func (c *Conn) BeginPenalty() (end func()) { return c.slot.beginPenalty() }

const connectionFailed = "client connection failed"

// LogFailure logs why the client failed to connect. Refusals are logged as rate-limited warnings. attrs holds extra log
// attributes, such as the client-provided name.
func (c *Conn) LogFailure(err error, refused bool, attrs ...any) {
	c.server.logFailure(err, refused, slices.Concat([]any{"connection", c.name()}, attrs)...)
}

func (s *Server) logFailure(err error, refused bool, attrs ...any) {
	logger := s.cfg.Logger
	attrs = append(attrs, "error", err)
	switch {
	case refused:
		s.refusals.Log(logger, connectionFailed, attrs...)
	case errors.Is(err, io.EOF): // a plain disconnect, typical of TCP health checks
		logger.Debug(connectionFailed, attrs...)
	default:
		logger.Info(connectionFailed, attrs...)
	}
}

func (c *Conn) name() string { return fmt.Sprintf("%v -> %v", c.RemoteAddr(), c.LocalAddr()) }

// MarkGraceful records that a logged-in connection ended in an orderly way. The server then gives
// the client more time to read the last bytes and close its side.
func (c *Conn) MarkGraceful() { c.graceful.Store(true) }

// LetClientCloseFirst makes the server keep the socket open after the handler returns, until the client closes it or the timeout passes.
// Some AMQP clients report an error if the end of the stream arrives before they have processed the last frame. Call it before DiscardUntil.
func (c *Conn) LetClientCloseFirst(timeout time.Duration) { c.closeWait.Store(int64(timeout)) }

// CloseStatus is the status code of a WebSocket close frame (RFC 6455, section 7.4.1).
type CloseStatus uint16

// The statuses that a handler can set. The default is 1000, for a normal closure.
const (
	CloseGoingAway      CloseStatus = 1001
	CloseProtocolError  CloseStatus = 1002
	CloseInvalidPayload CloseStatus = 1007
)

// SetCloseStatus sets the status of the server's WebSocket close frame. It does nothing on other transports, or if the WebSocket itself
// has ended, for example with the client's close frame.
func (c *Conn) SetCloseStatus(status CloseStatus) {
	if ws, ok := c.Conn.(*wsConn); ok {
		ws.setHandlerStatus(status)
	}
}

// DiscardUntil discards input until the given channel is closed. A client that is blocked in a write might otherwise never read the
// server's final frames. The connection must not be read during or after the call.
func (c *Conn) DiscardUntil(written <-chan struct{}) {
	input := c.slot.socket
	if c.closeWait.Load() > 0 {
		input = c.Conn // TLS and WebSocket must see all input to recognize the client's close
	}
	c.server.longLinger.discardUntil(written, input)
}

// stopwatch adds up the time between calls to start and stop. The zero value is stopped. Its methods are safe for concurrent use.
type stopwatch struct {
	mu      sync.Mutex
	started time.Time // zero while stopped
	total   time.Duration
}

func (s *stopwatch) start() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.started.IsZero() {
		s.started = time.Now()
	}
}

func (s *stopwatch) stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.started.IsZero() {
		s.total += time.Since(s.started)
		s.started = time.Time{}
	}
}

// elapsed returns the total time, including the current interval if the stopwatch is running.
func (s *stopwatch) elapsed() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.started.IsZero() {
		return s.total
	}
	return s.total + time.Since(s.started)
}
