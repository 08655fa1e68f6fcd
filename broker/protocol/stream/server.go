// Package stream is the front end for RabbitMQ's stream protocol. It translates frames into calls of package core, which has the rules for
// permissions, limits and memory.
//
// One goroutine reads and handles a connection's frames. Each subscription has a goroutine that reads its stream, and a writer goroutine
// runs while there is output. Every node serves every stream, so the addresses in Metadata only steer clients to the cheapest node.
//
// # Locks
//
// publisher.mu and subscription.mu are taken before socket.Writer.mu, and heldResponses.mu between publisher.mu and that lock.
package stream

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/protocol/socket"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/errcode"
)

// protocolLabel names the protocol in listings, metrics and login counters.
const protocolLabel = "stream"

// Advertiser returns the address at which the client of conn reaches a node. The node "" is this node. For a node that does not accept
// stream clients now, it returns this node's address. It must not block.
type Advertiser func(conn *listener.Conn, node string) (host string, port int)

// Server serves stream clients over TCP and TLS.
type Server struct {
	broker    *core.Broker
	cfg       Config
	advertise Advertiser
	queues    socket.Pool[output]
	refusals  auth.Refusals // limits the rate of warnings

	mu   sync.Mutex
	open map[*conn]struct{}
}

// New returns a Server. It starts nothing. The caller must pass all changes of the definitions to DefinitionsChanged.
func New(b *core.Broker, cfg Config, advertise Advertiser) (*Server, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	b.Config().Stats.ForProtocol(protocolLabel)
	return &Server{broker: b, cfg: cfg, advertise: advertise, open: make(map[*conn]struct{})}, nil
}

// Serve serves one client until its connection or ctx ends. It is a listener.Handler.
func (s *Server) Serve(ctx context.Context, nc *listener.Conn) { newConn(s, nc).serve(ctx) }

// DefinitionsChanged notifies the clients of deleted streams. It does not block. The changes must already be visible in the core.
func (s *Server) DefinitionsChanged(changes []topology.Change) {
	removesStream := func(c topology.Change) bool {
		return c.Kind == topology.Reset || (c.Kind == topology.QueueRemoved && c.Queue.Stream())
	}
	if !slices.ContainsFunc(changes, removesStream) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.open {
		c.client.Wake()
	}
}

// maxEntryBytes is the largest message, plus ample room for its filter value and the headers of its entry and its frame.
func (s *Server) maxEntryBytes() int { return int(s.broker.Config().MaxMessageBytes) + 128<<10 }

// admit counts a connection against the protocol's own limit.
func (s *Server) admit(c *conn) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if limit := s.cfg.MaxConnections; limit > 0 && len(s.open) >= limit {
		text := fmt.Sprintf("connection refused: the limit stream.max_connections (%d) is reached", limit)
		return errcode.ConnectionLimit.Wrap(&core.Error{Kind: core.NotAllowed, Text: text})
	}
	s.open[c] = struct{}{}
	return nil
}

func (s *Server) remove(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, c)
}
