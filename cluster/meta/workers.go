package meta

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/workerstate"
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xmaps"
	pb "github.com/warrenmq/warren/proto"
)

const (
	// workerFailover is the delay before a dead node's workers are moved. The node must be down or unreachable for that whole time.
	workerFailover = 2 * time.Second
	// workerFenceWait is how long a worker's new owner waits before starting it if the old owner is unreachable. The old owner stops the
	// worker on seeing the new assignment, or after FenceAfter without a lease. The extra 3 s give the worker time to stop.
	workerFenceWait = leaseBound + workerstate.FenceAfter + 3*time.Second
	// workerStopWait is how long a worker's new owner waits for a reachable old owner to stop the worker. The wait is long because stopping
	// may include cleanup on a remote broker.
	workerStopWait = 30 * time.Second
	// workerBalanceAfter is the delay between the last change of the eligible nodes and a rebalance of the workers. It avoids unnecessary
	// moves during a rolling restart.
	workerBalanceAfter = 30 * time.Second
	// workerLeaseWait is how long a node with runnable workers may go without requesting a lease before the workers are moved. Such a node
	// may look alive in gossip, but it has stopped its workers because its disk is stalled or it cannot reach the leader.
	workerLeaseWait = 2 * workerstate.FenceAfter
	// workerExclusion is the longest that a node gets no workers after it stopped requesting leases. A new lease request ends the exclusion
	// sooner. The time limit is for a node that has recovered but is idle, and so requests no lease.
	workerExclusion = 5 * time.Minute
	// workerBatch is the maximum number of assignment commands that the leader puts in one log entry.
	workerBatch = 1024
)

// applyWorkers applies an encoded batch of workerstate commands.
func (s *state) applyWorkers(encoded []byte, eff *effects) (topology.Result, []bool, error) {
	if err := s.topology.RequireLevel(level.Third, "running shovels and federation links"); err != nil {
		return topology.Result{}, nil, err
	}
	batch, err := workerstate.DecodeBatch(encoded)
	if err != nil {
		return topology.Result{}, nil, err
	}
	r := s.workers.Apply(s.topology, batch)
	eff.reassigned = eff.reassigned || r.Reassigned
	return topology.Result{Changes: r.Changes}, r.Accepted, nil
}

// WorkerStore provides access to the replicated state of shovels and federation links.
type WorkerStore struct {
	fsm          *fsm
	local        *localState
	lease        *Lease
	proposer     *proposer
	housekeeping chan struct{} // starts a round of housekeeping
	wanted       atomic.Pointer[func() []workerstate.Wanted]
}

// Manage sets the function that lists the defined workers. The meta leader assigns those workers to nodes.
func (w *WorkerStore) Manage(wanted func() []workerstate.Wanted) {
	w.wanted.Store(&wanted)
	w.Replan()
}

// Replan triggers an immediate check of the assignments, which are otherwise checked every second. It works only on the meta leader.
func (w *WorkerStore) Replan() { wait.Signal(w.housekeeping) }

// Watch registers a callback that runs after assignments change. The callback must not block.
func (w *WorkerStore) Watch(changed func()) {
	f := w.fsm
	f.order.Lock()
	defer f.order.Unlock()
	f.reassigned = append(f.reassigned, changed)
}

// Read calls read with the locally applied state. The callback must not retain the state or call back into Meta.
func (w *WorkerStore) Read(read func(*workerstate.State)) {
	w.fsm.view(func(s *state) { read(s.workers) })
}

// Current reports whether this node holds the metadata lease. It marks the lease as used, so that renewal continues. It does not block.
func (w *WorkerStore) Current() bool {
	if w.lease.Covers(time.Now()) {
		return true
	}
	w.lease.resume()
	return false
}

// Apply replicates a batch and waits until this node has applied it. The result reports which commands were accepted. After
// an error, the batch may or may not be applied.
func (w *WorkerStore) Apply(ctx context.Context, batch []workerstate.Command) ([]bool, error) {
	if err := level.Require("running shovels and federation links", level.Third, w.local.Level()); err != nil {
		return nil, err // an older node cannot decode the command
	}
	out := w.proposer.proposeUnlessFrozen(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_Workers{Workers: workerstate.EncodeBatch(batch)}})
	if out.err == nil && len(out.accepted) != len(batch) { // the results are missing if this node received the batch as part of a snapshot
		return nil, fmt.Errorf("%w: the result of the change is unknown", ErrUnavailable)
	}
	return out.accepted, out.err
}

// workerTimers holds the start times for the meta leader's worker timeouts. A new leader restarts all timeouts.
type workerTimers struct {
	eligible      []workerstate.Process
	eligibleSince time.Time
	stopping      map[workerstate.Assignment]time.Time // when the leader began waiting for each revoked assignment's owner to stop the worker
	runnable      map[workerstate.Process]time.Time    // time since which each process has owned a runnable worker
	excluded      map[workerstate.Process]time.Time    // when each process was excluded for not renewing its lease
}

// assignWorkers updates the worker assignments to match the current definitions and nodes.
func (t *leaderState) assignWorkers(ctx context.Context, v view) error {
	store := t.workerStore
	list := store.wanted.Load()
	if list == nil || v.frozen {
		return nil
	}
	wanted := (*list)()
	// Plan twice, because moving a worker off an exited process takes two steps: revoking the assignment, then releasing it.
	for range 2 {
		var batch []workerstate.Command
		store.Read(func(s *workerstate.State) {
			if len(wanted) > 0 || s.Len() > 0 {
				t.checkLeases(s, wanted)
				batch = s.Plan(wanted, t.workerCluster(v))
			}
		})
		if len(batch) == 0 {
			return nil
		}
		for part := range slices.Chunk(batch, workerBatch) {
			if _, err := store.Apply(ctx, part); err != nil {
				return fmt.Errorf("assign shovels and federation links to nodes: %w", err)
			}
		}
	}
	return nil
}

// checkLeases excludes a process from worker assignment if it owns runnable workers but has stopped renewing its lease.
func (t *leaderState) checkLeases(s *workerstate.State, wanted []workerstate.Wanted) {
	now, timers := time.Now(), &t.workers
	maps.DeleteFunc(timers.excluded, func(p workerstate.Process, since time.Time) bool {
		return now.Sub(since) >= workerExclusion || t.grants.lastRequest(t.term, p.Node).After(since)
	})
	runnable := make(map[workerstate.Process]time.Time)
	for _, w := range wanted {
		r, _ := s.Record(w.Key)
		if p := r.Owner.Process; w.Runnable && p.Node != "" && p.Node != t.cfg.Self.ID {
			runnable[p] = cmp.Or(timers.runnable[p], now)
		}
	}
	timers.runnable = runnable
	for p, since := range runnable {
		if !timers.isExcluded(p) && min(now.Sub(since), now.Sub(t.grants.lastRequest(t.term, p.Node))) >= workerLeaseWait {
			xmaps.Put(&timers.excluded, p, now)
			t.log.Warn("node does not renew its metadata lease; moving its shovels and federation links", "node", p.Node)
		}
	}
}

func (t *workerTimers) isExcluded(p workerstate.Process) bool { return !t.excluded[p].IsZero() }

func (t *leaderState) workerCluster(v view) workerstate.Cluster {
	now, timers := time.Now(), &t.workers
	nodes := make(map[string]Node, len(v.nodes))
	exited := func(p workerstate.Process) bool { return p.Epoch < nodes[p.Node].Epoch || p.Epoch <= v.ended[p.Node] }
	var eligible []workerstate.Process
	for _, n := range v.nodes {
		nodes[n.ID] = n
		if p := (workerstate.Process{Node: n.ID, Epoch: n.Epoch}); v.alive[n.ID] && !n.Drained && !exited(p) {
			eligible = append(eligible, p)
		}
	}
	excluded := timers.isExcluded
	if others := slices.DeleteFunc(slices.Clone(eligible), excluded); len(others) > 0 {
		eligible = others
	} else { // all nodes are excluded; assign the workers anyway, in case a node recovers
		excluded = func(workerstate.Process) bool { return false }
	}
	if !slices.Equal(eligible, timers.eligible) {
		timers.eligible, timers.eligibleSince = eligible, now
	}
	earlier := timers.stopping
	timers.stopping = make(map[workerstate.Assignment]time.Time)
	return workerstate.Cluster{
		Eligible: eligible,
		Balance:  now.Sub(timers.eligibleSince) >= workerBalanceAfter,
		Keeps: func(p workerstate.Process) bool {
			n, known := nodes[p.Node]
			return known && !n.Drained && !exited(p) && !excluded(p) && !t.dead.atLeast(p.Node, workerFailover)
		},
		Stopped: func(a workerstate.Assignment) bool {
			since, seen := earlier[a]
			if !seen {
				since = now
			}
			timers.stopping[a] = since
			wait := workerFenceWait
			if _, known := nodes[a.Process.Node]; known && v.alive[a.Process.Node] && !excluded(a.Process) {
				wait = workerStopWait
			}
			return exited(a.Process) || now.Sub(since) >= wait
		},
	}
}

// warnOfPausedLinks logs the shovels and federation upstreams that were paused by the upgrade to level 3.
func (h *housekeeper) warnOfPausedLinks(vhost string) {
	var parameters []topology.Parameter
	h.local.View(func(t *topology.Topology) { parameters = t.Parameters() })
	for _, p := range parameters {
		if p.VHost == vhost && topology.IsLink(p.Component) {
			h.log.Warn("shovel or federation upstream starts paused because it was stored while it had no effect; "+
				"resume it with warrenctl resume_shovel or resume_federation_upstream",
				"vhost", vhost, "component", p.Component, "name", p.Name)
		}
	}
}
