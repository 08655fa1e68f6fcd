package streamtrack

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamgroup"
	"github.com/warrenmq/warren/internal/wait"
	pb "github.com/warrenmq/warren/proto"
)

// leasePoll is how often a new leader checks whether it has the Raft lease.
const leasePoll = 20 * time.Millisecond

var (
	errOvertaken       = errors.New("a later request of the same node has overtaken this one")
	errUnauthenticated = status.Error(codes.Unauthenticated, "the calling node is not authenticated")
)

// server serves the queue groups that this node leads.
type server struct {
	pb.UnimplementedStreamTrackingServer
	cfg    *Config
	groups *Groups

	mu      sync.Mutex
	leading map[uint64]*leadership
}

// leadership is one period in which this node leads a queue group.
type leadership struct {
	id    uint64 // random, and not 0
	log   leader.Log
	ended <-chan struct{}

	offsets    *offsetTable
	elections  *elections
	publishers namedPublishers
}

func (s *server) lead(ctx context.Context, group uint64, log leader.Log) {
	for !log.Leased() { // after a forced election, the previous leader may still be granting leases to members
		if !wait.Sleep(ctx, leasePoll) {
			return
		}
	}
	var inherited queue.ID
	log.Locked(func(state *queue.State) { state.Each(func(q *queue.Queue) { inherited = max(inherited, q.ID()) }) })
	wake := func(nodes []string) { s.groups.wakeNodes(group, nodes) }
	l := &leadership{
		id: rand.Uint64() | 1, log: log, ended: ctx.Done(),
		offsets:    &offsetTable{log: log, ended: ctx.Done(), latest: make(map[string]attemptID)},
		elections:  &elections{coordinator: streamgroup.NewCoordinator(time.Now(), inherited, s.cfg.Exited), wake: wake},
		publishers: namedPublishers{cfg: s.cfg, log: log, ended: ctx.Done()},
	}
	s.mu.Lock()
	s.leading[group] = l
	s.mu.Unlock()
	<-ctx.Done()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.leading[group] == l {
		delete(s.leading, group)
	}
}

// leased reports whether no later leader can exist. The lease is checked first, because a lease of a later term does not count.
func (l *leadership) leased() bool { return l.log.Leased() && !wait.Closed(l.ended) }

// Call serves another node's request.
func (s *server) Call(ctx context.Context, r *pb.TrackingRequest) (*pb.TrackingReply, error) {
	from, ok := s.cfg.Caller(ctx)
	if !ok {
		return nil, errUnauthenticated
	}
	reply, err := s.serve(ctx, from, r)
	if errors.Is(err, leader.ErrStreamLoading) { // an error instead of a field, which an older node would ignore
		return nil, status.Error(codes.FailedPrecondition, err.Error())
	}
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	return reply, nil
}

func (s *server) serve(ctx context.Context, from leader.EdgeID, r *pb.TrackingRequest) (*pb.TrackingReply, error) {
	if r.GetWake() {
		s.groups.wake(r.Group)
		return new(pb.TrackingReply), nil
	}
	s.mu.Lock()
	l := s.leading[r.Group]
	s.mu.Unlock()
	if l == nil || !l.leased() {
		return nil, leader.ErrNotLeading
	}
	reply := &pb.TrackingReply{Leadership: l.id}
	if r.Leadership != l.id {
		return reply, nil
	}
	err := l.offsets.checkLoaded(r)
	if err != nil {
		return nil, err
	}
	switch request := r.Request.(type) {
	case *pb.TrackingRequest_Store:
		reply.Outcomes, err = l.offsets.commit(ctx, from, request.Store)
	case *pb.TrackingRequest_Declare:
		c := queue.DeclarePublisher{Queue: queue.ID(r.Queue), Reference: string(request.Declare), Node: from.Node, Epoch: from.Epoch}
		reply.Generation, err = l.publishers.declare(ctx, c)
		l.offsets.read(r, reply)
	case *pb.TrackingRequest_Sequence:
		err = l.publishers.drainOrFence(ctx, queue.ID(r.Queue), request.Sequence, r.OwnGeneration)
		l.offsets.read(r, reply)
	case *pb.TrackingRequest_Offset, *pb.TrackingRequest_Bounds, *pb.TrackingRequest_List:
		l.offsets.read(r, reply)
	case *pb.TrackingRequest_Report:
		reply.Decisions, err = l.elections.report(from, request.Report)
	case *pb.TrackingRequest_Members:
		reply.Members, err = l.elections.list(queue.ID(r.Queue))
	case *pb.TrackingRequest_Activate:
		reply.Found, err = l.elections.activate(streamgroup.Key{Queue: queue.ID(r.Queue), Name: string(request.Activate)})
	default:
		err = fmt.Errorf("unknown request type %T", request)
	}
	if _, ok := r.Request.(*pb.TrackingRequest_Sequence); ok && err == nil {
		err = l.confirm(ctx) // a client that got an old ID would reuse the later IDs, and its new messages would be dropped
	}
	return reply, err
}

func (s *server) lags() (lags []leader.ConsumerLag) {
	s.mu.Lock()
	led := slices.Collect(maps.Values(s.leading))
	s.mu.Unlock()
	for _, l := range led {
		lags = l.offsets.appendLags(lags)
	}
	slices.SortStableFunc(lags, func(a, b leader.ConsumerLag) int { return cmp.Compare(a.Queue, b.Queue) })
	return lags
}

// confirm commits an empty entry, which shows that no later leader had confirmed a message before the call. The Raft lease does not show
// that, because the winner of a forced election confirms messages before the old lease ends. Stored offsets need only the lease, because a
// new leader stores none until it has its own.
func (l *leadership) confirm(ctx context.Context) error {
	done := make(chan error, 1)
	l.log.Propose(queue.EncodeCommands(), func(_ []queue.Result, err error) { done <- err })
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
