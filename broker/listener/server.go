// Package listener accepts client connections for every protocol. It handles connection setup and teardown: the PROXY header,
// TLS, WebSocket, the limits that apply before login, and closing a socket without a TCP reset.
//
// It is independent of the messaging protocols. Unauthenticated clients cannot lock out other clients.
//
// # Locks
//
// wsConn.writeMu is taken before wsConn.mu.
package listener

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	refused "github.com/warrenmq/warren/broker/internal/refusal"
	"github.com/warrenmq/warren/internal/backoff"
	"github.com/warrenmq/warren/internal/wait"
)

// Endpoint is a listening socket and the layers, such as TLS, that wrap its connections.
type Endpoint struct {
	Listener net.Listener
	TLS      *tls.Config // nil: plain TCP
	Proxy    ProxyProtocol
}

// Handler serves one client until its connection ends. It must return soon after ctx ends.
// The server then closes the socket without a TCP reset.
type Handler func(ctx context.Context, c *Conn)

// Server holds the limits shared by all protocols on a node.
type Server struct {
	cfg        Config
	handshakes *handshakeLimiter
	refusals   auth.Refusals

	waitingUpgrades chan struct{} // semaphore; see maxWaitingUpgrades

	longLinger, shortLinger *linger
	closeWaiters            *closeWaiters
	logins, closes          turnstile
	closeGate               pollGate
}

// NewServer returns a server that has no endpoints yet.
func NewServer(cfg Config) (*Server, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults()
	cfg.Logger = cfg.Logger.With("category", "connection")
	s := &Server{cfg: cfg, handshakes: newHandshakeLimiter(&cfg), waitingUpgrades: make(chan struct{}, waitingUpgradesFor(cfg.MaxHandshakes))}
	s.longLinger, s.shortLinger = newLingers(&cfg)
	s.closeWaiters = newCloseWaiters(&cfg)
	s.logins, s.closes = newTurnstile(), newTurnstile()
	return s, nil
}

// Serve takes ownership of the endpoints' listeners and calls handle on a new goroutine for each client. It stops when ctx ends or a
// listener fails, and returns after all handlers have returned. The result is nil if ctx ended. Several calls may run concurrently.
func (s *Server) Serve(ctx context.Context, handle Handler, endpoints ...Endpoint) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var running sync.WaitGroup
	errs := make([]error, len(endpoints))
	for i := range endpoints {
		running.Go(func() {
			errs[i] = s.accept(ctx, &endpoints[i], handle, &running)
			cancel()
		})
	}
	<-ctx.Done()
	for _, e := range endpoints {
		e.Listener.Close()
	}
	running.Wait()
	return errors.Join(errs...)
}

// accept starts a goroutine for each client of e, until ctx ends or the listener is closed.
func (s *Server) accept(ctx context.Context, e *Endpoint, handle Handler, running *sync.WaitGroup) error {
	retry := backoff.Exponential{First: 5 * time.Millisecond, Limit: time.Second}
	for accepted := 1; ; accepted++ {
		if accepted%cap(s.logins) == 0 {
			runtime.Gosched() // as at a turnstile, let other work run before more handshakes start
		}
		socket, err := e.Listener.Accept()
		switch {
		case ctx.Err() != nil:
			if err == nil {
				socket.Close()
			}
			return nil
		case errors.Is(err, net.ErrClosed):
			return fmt.Errorf("accept on %s: %w", e.Listener.Addr(), err)
		case err != nil: // out of file descriptors, or the client is already gone
			pause := retry.Next()
			s.cfg.Logger.Warn("cannot accept a connection", "address", e.Listener.Addr(), "error", err, "pause", pause)
			wait.Sleep(ctx, pause)
			continue
		}
		retry.Reset()
		slot := s.handshakes.acquire(ctx, socket)
		if slot == nil {
			socket.Close()
			return nil
		}
		c := &Conn{Conn: socket, server: s, slot: slot}
		running.Go(func() {
			defer c.finish(ctx)
			if c.prepare(ctx, e) {
				handle(ctx, c)
			}
		})
	}
}

// prepare reads the PROXY header, applies the per-address limit and performs the TLS handshake. If any step fails, prepare logs the reason
// and returns false.
func (c *Conn) prepare(ctx context.Context, e *Endpoint) bool {
	cfg, socket := &c.server.cfg, c.Conn
	c.AwaitClient()
	if e.Proxy.expects(socket) {
		stop := context.AfterFunc(ctx, func() { socket.Close() })
		client, err := behindProxy(socket, cfg.TLSTimeout)
		stop()
		if err != nil {
			cfg.Logger.Info(connectionFailed, "peer", socket.RemoteAddr(), "error", err)
			return false
		}
		c.Conn = client
	}
	if !c.admit() {
		return false
	}
	c.AcceptedAt = time.Now()
	if e.TLS != nil {
		if err := c.startTLS(ctx, e.TLS); err != nil {
			c.LogFailure(fmt.Errorf("TLS handshake: %w", err), false)
			if _, text, isTLS := strings.Cut(err.Error(), "tls: "); isTLS { // not a plain disconnect, as from a TCP health check
				client := refused.Client{Connection: c.name(), Host: refused.HostOf(c.RemoteAddr())}
				cfg.Stats.Refusals.Add(refused.Key{Kind: refused.Request, Reason: refused.TLSFailed}, 1, text, client)
			}
			return false
		}
	}
	c.AwaitClient()
	return true
}

// admit reports whether the client's address is within its limit of pending logins. If not, it logs the refusal.
func (c *Conn) admit() bool {
	if c.slot.admit(c.RemoteAddr()) {
		return true
	}
	s := c.server
	s.cfg.Stats.Crowded.Add(1)
	s.refusals.Log(s.cfg.Logger, connectionFailed, "peer", c.RemoteAddr(),
		"error", "too many pending logins from this address; raise handshakes_max_per_address, or enable proxy_protocol behind a load balancer")
	return false
}

func (c *Conn) startTLS(ctx context.Context, config *tls.Config) error {
	ctx, cancel := context.WithTimeout(ctx, c.server.cfg.TLSTimeout)
	defer cancel()
	tracked := c.slot.trackReads(c.Conn)
	secured := tls.Server(tracked, config)
	c.Conn = secured
	if err := secured.HandshakeContext(ctx); err != nil {
		return err
	}
	tracked.slot = nil
	c.TLS = new(secured.ConnectionState())
	return nil
}

// finish releases the handshake slot and closes the socket. It also recovers from panics, so that a bug in one connection does not stop the
// node. For recover to work, finish must be deferred directly.
func (c *Conn) finish(ctx context.Context) {
	if r := recover(); r != nil {
		c.server.cfg.Logger.Error("connection failed", "connection", c.name(), "panic", r, "stack", string(debug.Stack()))
	}
	c.EndHandshake()
	if timeout := time.Duration(c.closeWait.Load()); timeout > 0 {
		c.server.closeWaiters.await(ctx, c.Conn, c.slot.socket, timeout)
	}
	linger := c.server.shortLinger
	if c.graceful.Load() {
		linger = c.server.longLinger
	}
	client := c.Conn
	if ws, ok := client.(*wsConn); ok {
		ws.sendClose()
		client = ws.Conn
	}
	linger.close(ctx, client, c.slot.socket)
}
