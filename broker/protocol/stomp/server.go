package stomp

import (
	"context"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/protocol/socket"
	"github.com/warrenmq/warren/internal/errcode"
)

// protocolLabel names STOMP in metrics and login counters.
const protocolLabel = "stomp"

// Server serves STOMP clients over TCP, TLS and WebSocket.
type Server struct {
	broker *core.Broker
	cfg    Config
	queues socket.Pool[output]

	open, openWeb atomic.Int64 // numbers of logged-in clients

	ignoredHeaders, ineffectiveDurables, rejectedFrames auth.Refusals // limit the rate of warnings
}

// New returns a Server. It starts nothing.
func New(b *core.Broker, cfg Config) (*Server, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	b.Config().Stats.ForProtocol(protocolLabel)
	return &Server{broker: b, cfg: cfg}, nil
}

// Serve serves one client until its connection ends. When ctx ends, the client
// gets an ERROR. Serve is a listener.Handler.
func (s *Server) Serve(ctx context.Context, nc *listener.Conn) {
	newConn(s, nc).serve(ctx)
}

// admit counts a connection against the limit for its transport.
func (s *Server) admit(c *conn) error {
	limit, key := s.cfg.MaxConnections, "stomp.max_connections"
	c.counted = &s.open
	if c.nc.WebSocket {
		limit, key, c.counted = s.cfg.MaxWebConnections, "web_stomp.max_connections", &s.openWeb
	}
	if c.counted.Add(1) > int64(limit) && limit > 0 {
		e := errorf("Bad CONNECT", "connection refused: the limit %s (%d) is reached", key, limit)
		c.client.CountRefusedRequest(errcode.ConnectionLimit.Wrap(&core.Error{Kind: core.NotAllowed, Text: e.detail}))
		return e
	}
	return nil
}
