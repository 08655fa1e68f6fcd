// Package streamread reads streams from their replicas: from this node's replica if it has the messages, and otherwise from another one.
//
// Replicas return only committed messages, and a sequence number means the same message on all of them. A Cursor can therefore switch
// between replicas at any read, without a gap or a repeat. The stream's leader only announces how far the stream can be read. This package
// knows nothing of consumers and their credit.
package streamread

import (
	"context"
	"log/slog"
	"sync"

	"google.golang.org/grpc"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/budget"
	pb "github.com/warrenmq/warren/proto"
)

// Config holds the dependencies of Streams.
type Config struct {
	Self     string // ServerID
	Replica  func(group uint64) (Replica, bool)
	Replicas func(group uint64) []string
	Conn     func(serverID string) (*grpc.ClientConn, error)
	Memory   *budget.Budget // nil: memory is unlimited
	VHostOf  func(queue.ID) string
	// Go runs a function on a new goroutine, with a context that ends when the node stops or stop is called.
	Go     func(run func(context.Context)) (stop context.CancelFunc, err error)
	Logger *slog.Logger
}

// Streams is a node's access to the replicas of all streams.
type Streams struct {
	cfg Config

	mu      sync.RWMutex
	watches map[queue.ID]*watch // the streams that have a cursor on this node
}

// New returns a Streams without cursors.
func New(cfg Config) *Streams { return &Streams{cfg: cfg, watches: make(map[queue.ID]*watch)} }

// Register adds the service through which other nodes read this node's replicas.
func (s *Streams) Register(r grpc.ServiceRegistrar) {
	pb.RegisterStreamReadServer(r, &server{streams: s})
}

// Open returns a cursor, which the caller must position and close. It finds no messages until Announce is called for its stream.
func (s *Streams) Open(group uint64, id queue.ID) (*Cursor, error) {
	s.mu.Lock()
	w, shared := s.watches[id]
	if !shared {
		w = newWatch(s, group, id)
		s.watches[id] = w
	}
	w.cursors++
	s.mu.Unlock()
	c := &Cursor{w: w, closed: make(chan struct{})}
	if shared {
		return c, nil
	}
	stop, err := s.cfg.Go(w.run)
	if err != nil {
		c.Close(err)
		return nil, err
	}
	w.stop = stop
	return c, nil
}

// release is called when a cursor is closed.
func (s *Streams) release(w *watch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	w.cursors--
	if w.cursors == 0 {
		delete(s.watches, w.id)
		w.stop()
	}
}

// Announce passes a status from a stream's leader to the stream's cursors. It does not block.
func (s *Streams) Announce(node string, term uint64, status leader.StreamStatus) {
	s.mu.RLock()
	w := s.watches[status.Queue]
	s.mu.RUnlock()
	if w != nil {
		w.announce(announcement{status, node, term})
	}
}

// replica returns this node's replica of a group, unless a forced recovery has discarded its messages.
func (s *Streams) replica(group uint64) (Replica, error) {
	r, ok := s.cfg.Replica(group)
	if !ok || !r.Lives() {
		return nil, errNoReplica
	}
	return r, nil
}
