// Package streamtrack implements core.StreamTracking and core.StreamGroups. Both work on any node, by sending requests to the leader of the
// stream's queue group. Offsets and publishing IDs are in that group's state machine. Consumer groups exist only in memory: see streamgroup.
//
// # Locks
//
// stores.mu and reporter.mu are taken before workers.mu. offsetTable.mu is taken before a queue group's state lock or
// group.Group.proposing. elections.mu is taken before cluster.Liveness.mu and membership.table.mu.
package streamtrack

import (
	"context"
	"fmt"
	"log/slog"
	"sync"

	"google.golang.org/grpc"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/metrics"
	"github.com/warrenmq/warren/broker/queue"
	pb "github.com/warrenmq/warren/proto"
)

// Leaders finds the leaders of queue groups, and this node's publish sessions with them. edge.Leaders implements it.
type Leaders interface {
	GroupOf(id queue.ID) (group uint64, ok bool)
	Retry(ctx context.Context, group uint64, request func(ctx context.Context, node string) error) error
	Flush(ctx context.Context, id queue.ID) error
}

// Config holds the dependencies of a Service. All except AwaitInput are required.
type Config struct {
	Self    leader.EdgeID
	Leaders Leaders
	Conn    func(serverID string) (*grpc.ClientConn, error)
	// Caller returns the sender of an RPC.
	Caller func(context.Context) (leader.EdgeID, bool)
	// Create adds a declared stream to its queue group, unless it is there already. It fails with leader.ErrNoQueue for a deleted stream.
	Create func(context.Context, queue.ID) error
	// AwaitEntries waits until the entries that this node has accepted for a publisher reference have their outcomes.
	AwaitEntries func(ctx context.Context, q queue.ID, reference string) error
	// AwaitInput waits until the connection of one generation of a publisher has no unread input. If it is nil, queries skip that wait.
	AwaitInput func(ctx context.Context, q queue.ID, reference string, generation uint64) error
	// VHost returns the virtual host of a queue, or "" if the queue is unknown.
	VHost func(queue.ID) string
	// Exited reports whether a process is known to have exited.
	Exited   func(leader.EdgeID) bool
	Level    func() uint64 // the cluster level
	NodeName func(serverID string) string
	Clock    leader.TimeSource
	Logger   *slog.Logger
}

var errStopping = fmt.Errorf("%w: the node is stopping", leader.ErrUnavailable)

// Service is one node's part in stream tracking.
type Service struct {
	Tracking *Tracking
	Groups   *Groups

	server  *server
	workers *workers
}

// New returns a Service.
func New(cfg Config) *Service {
	w := new(workers)
	w.ctx, w.cancel = context.WithCancel(context.Background())
	srv := &server{cfg: &cfg, leading: make(map[uint64]*leadership)}
	c := &client{cfg: &cfg, local: srv}
	st := newStores(c, w)
	srv.groups = &Groups{client: c, stores: st, workers: w, reporters: make(map[uint64]*reporter)}
	return &Service{
		Tracking: &Tracking{client: c, stores: st},
		Groups:   srv.groups,
		server:   srv,
		workers:  w,
	}
}

// Register adds the service to a gRPC server.
func (s *Service) Register(r grpc.ServiceRegistrar) { pb.RegisterStreamTrackingServer(r, s.server) }

// Run waits until ctx ends, and then abandons this node's unfinished stores. See Unstored.
func (s *Service) Run(ctx context.Context) error {
	<-ctx.Done()
	s.workers.stop()
	return nil
}

// Unstored returns the number of unfinished changes to offsets in each queue group, and the number of stores that have failed so far.
func (s *Service) Unstored() (byGroup map[uint64]int, failures uint64) {
	byGroup = s.Tracking.stores.unfinished() // count first: a store that fails meanwhile is then in at least one of the results
	return byGroup, s.Tracking.stores.failures.Load()
}

// Lead serves a queue group's requests until ctx ends. The group must have applied all entries of earlier terms.
func (s *Service) Lead(ctx context.Context, group uint64, log leader.Log) {
	s.server.lead(ctx, group, log)
}

// Lags lists the named consumers of the streams that this node leads, sorted by queue ID and name. It makes no request to another node, and
// reads no message. If this node has just lost a queue group, the result for that group may be stale.
func (s *Service) Lags() []leader.ConsumerLag { return s.server.lags() }

// Collect adds the service's metrics to a scrape.
func (s *Service) Collect(f *metrics.Families) {
	f.Counter("warren_stream_offset_store_failures_total", "Offsets of named stream consumers that could not be stored.", s.Tracking.stores.failures.Load())
}

// workers runs the goroutines that exist only while a queue group has stores or members.
type workers struct {
	ctx     context.Context
	cancel  context.CancelFunc
	mu      sync.Mutex // orders start and stop
	running sync.WaitGroup
}

// start returns false after stop.
func (w *workers) start(run func(context.Context)) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.ctx.Err() != nil {
		return false
	}
	w.running.Go(func() { run(w.ctx) })
	return true
}

func (w *workers) stop() {
	w.mu.Lock()
	w.cancel()
	w.mu.Unlock()
	w.running.Wait()
}
