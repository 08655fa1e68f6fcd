package meta

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/wait"
	pb "github.com/warrenmq/warren/proto"
)

// A process misses the deletions that were announced before it registered, so the temporary queues that existed then are in doubt. The
// doubt about a queue ends when the queue is removed, or when a node that is certain of it reports its pending deletions. A queue's host is
// always certain. No timeout ends the doubt, and readiness does not depend on it.

// doubts tracks the temporary queues whose deletion this process may have missed.
type doubts struct {
	cfg       *Config
	log       *slog.Logger
	fsm       *fsm
	local     *localState
	deletions *deletions
	ready     chan struct{} // closed when the node is registered and up to date
	doubt     atomic.Pointer[topology.Doubt]
}

// InDoubt returns the queues in doubt. Once the node is ready, the set only shrinks.
func (dt *doubts) InDoubt() topology.Doubt {
	if d := dt.doubt.Load(); d != nil {
		return *d
	}
	return nil
}

// beginDoubt runs after this process has registered, and before it is ready.
func (dt *doubts) beginDoubt() {
	doubt := topology.Doubt{}
	dt.fsm.view(func(s *state) {
		for id := range s.nodes {
			for _, q := range s.topology.QueuesAt(id) {
				if s.level >= level.Fourth && q.Temporary() && !dt.deletions.hosts(q) {
					doubt[q.ID] = true
				}
			}
		}
	})
	dt.doubt.Store(&doubt)
}

// resolveDoubt queries the other nodes until no queue is in doubt or ctx ends.
func (dt *doubts) resolveDoubt(ctx context.Context) {
	wait.On(ctx, dt.ready)
	for reported := time.Now(); ctx.Err() == nil; wait.Sleep(ctx, pollInterval) {
		for _, id := range dt.cfg.liveOthers() {
			if len(dt.InDoubt()) == 0 {
				return
			}
			if err := dt.inheritDeletions(ctx, id); err != nil {
				dt.log.Debug("failed to get the pending deletions of temporary queues", "node", id, "error", err)
			}
		}
		hosts := dt.narrowDoubt(dt.InDoubt())
		if len(hosts) == 0 {
			return
		}
		if time.Since(reported) >= waitReport {
			dt.log.Warn("temporary queues are unavailable until their nodes respond or are declared dead; check the disks and cluster ports of these nodes", "nodes", hosts)
			reported = time.Now()
		}
	}
}

// narrowDoubt keeps only the queues that are also in other and are still defined. It returns their hosts.
func (dt *doubts) narrowDoubt(other topology.Doubt) []string {
	left, hosts := topology.Doubt{}, map[string]bool{}
	dt.fsm.order.Lock() // a removed queue must have left the routing table too
	defer dt.fsm.order.Unlock()
	dt.local.View(func(t *topology.Topology) {
		for id := range dt.InDoubt() {
			if q := t.QueueByID(id); q != nil && other[id] {
				left[id], hosts[q.Home] = true, true
			}
		}
	})
	dt.doubt.Store(&left)
	return slices.Sorted(maps.Keys(hosts))
}

// inheritDeletions gets another node's pending deletions, and ends the doubt about the queues that this other node is certain of.
func (dt *doubts) inheritDeletions(ctx context.Context, id string) error {
	ctx, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	conn, err := dt.cfg.Conns.Conn(id)
	if err != nil {
		return err
	}
	var req pb.MetaPendingRequest
	dt.fsm.view(func(s *state) { req.Index = s.applied })
	resp, err := pb.NewMetaDeletionsClient(conn).Pending(ctx, &req)
	if err != nil {
		return err
	}
	// The response omits the deletions that the other node has already applied.
	if dt.fsm.progress.await(ctx, resp.GetApplied()) < resp.GetApplied() {
		return ctx.Err()
	}
	dt.deletions.receive(resp.GetQueues())
	other := topology.Doubt{}
	for _, id := range resp.GetInDoubt() {
		other[queue.ID(id)] = true
	}
	dt.narrowDoubt(other)
	return nil
}

func (a *announcer) Pending(ctx context.Context, req *pb.MetaPendingRequest) (*pb.MetaPendingResponse, error) {
	if !wait.Closed(a.doubts.ready) {
		return nil, status.Error(codes.Unavailable, "this node is still starting")
	}
	if a.fsm.progress.await(ctx, req.GetIndex()) < req.GetIndex() {
		return nil, status.Error(codes.Unavailable, "this node has not caught up with the meta group leader")
	}
	// A deleted queue is first in doubt, then pending and then removed. Reading in the same order cannot miss it.
	var resp pb.MetaPendingResponse
	for id := range a.doubts.InDoubt() {
		resp.InDoubt = append(resp.InDoubt, uint64(id))
	}
	resp.Queues = queueIDs(a.deletions.list())
	resp.Applied = a.fsm.defined.of("")
	return &resp, nil
}

// doubtAffects reports whether the result of c can depend on one of the queues in doubt.
func (dt *doubts) doubtAffects(doubt topology.Doubt, c topology.Command) (affects bool) {
	if len(doubt) > 0 {
		dt.local.View(func(t *topology.Topology) { affects = doubt.Affects(t, dt.cfg.Limits.Attach(c)) })
	}
	return affects
}

// awaitCertain waits up to ApplyTimeout until the result of c does not depend on a queue in doubt. It returns the remaining doubt.
func (dt *doubts) awaitCertain(ctx context.Context, c topology.Command) (topology.Doubt, error) {
	for began := time.Now(); ; {
		if doubt := dt.InDoubt(); !dt.doubtAffects(doubt, c) {
			return doubt, nil
		}
		if time.Since(began) >= dt.cfg.ApplyTimeout || !wait.Sleep(ctx, retryPause) {
			return nil, errInDoubt
		}
	}
}

var errInDoubt = fmt.Errorf("%w: a temporary queue may have been deleted, and the node that hosts it does not respond", ErrUnavailable)
