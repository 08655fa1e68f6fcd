package amqp10

import (
	"context"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/protocol/socket"
)

// protocolLabel names AMQP 1.0 in metrics and login counters.
const protocolLabel = "amqp10"

// Server serves AMQP 1.0 clients over TCP, TLS and WebSocket.
type Server struct {
	broker   *core.Broker
	cfg      Config
	queues   socket.Pool[output]
	held     nodeBacklog
	watchers queueWatchers
}

// New returns a Server. It starts nothing.
func New(b *core.Broker, cfg Config) (*Server, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	b.Config().Stats.ForProtocol(protocolLabel) // export the protocol's metrics as zeros before the first client connects
	return &Server{broker: b, cfg: cfg.withDefaults()}, nil
}

// Serve serves one client until its connection ends. The last argument holds the bytes already read from nc during protocol detection, and
// Serve takes ownership of it. When ctx is done, the client is notified of the shutdown.
func (s *Server) Serve(ctx context.Context, nc *listener.Conn, received []byte) {
	newConn(s, nc, received).serve(ctx)
}
