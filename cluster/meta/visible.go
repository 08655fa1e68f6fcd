package meta

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/warrenmq/warren/cluster/internal/wait"
	pb "github.com/warrenmq/warren/proto"
)

// visibility tracks the applied index of each other node. Callers waiting for the same node share a single in-flight query.
type visibility struct {
	timeout    time.Duration
	conns      Conns
	queries    chan appliedQuery
	everywhere progress // index up to which every lease holder has applied the log

	mu    sync.Mutex
	nodes map[process]*remote
}

// process identifies one execution of a node. Progress is tracked per process, because a restart can lower a node's applied index.
type process struct {
	id    string
	epoch uint64
}

// appliedQuery asks a node to respond when it has applied the index.
type appliedQuery struct {
	id     string
	remote *remote
	index  uint64
}

type remote struct {
	mu       sync.Mutex
	applied  uint64
	want     uint64
	inFlight bool
	silent   bool          // set from a query timeout until the node responds; meanwhile, callers wait only for its lease to expire
	changed  chan struct{} // closed and replaced when a query completes
}

func newVisibility(conns Conns, timeout time.Duration) *visibility {
	return &visibility{timeout: timeout, conns: conns, queries: make(chan appliedQuery), nodes: make(map[process]*remote)}
}

// AwaitVisible waits until every other registered node has either applied the given committed index or lost any lease that it got before
// the commit. Such leases expire within VisibleTimeout, which bounds the wait (see Lease). AwaitVisible returns ErrUnavailable if ctx ends
// first.
func (m *Meta) AwaitVisible(ctx context.Context, index uint64) error {
	v := m.visibility
	if index <= v.everywhere.now() {
		return nil
	}
	expired := time.Now().Add(v.timeout)
	bounded, cancel := context.WithDeadline(ctx, expired)
	defer cancel()
	others, running := m.otherProcesses()
	remotes := v.remotes(others)
	for i, r := range remotes {
		if running[others[i].id] {
			v.request(bounded, others[i].id, r, index) // query all nodes in parallel
		}
	}
	expiries := sync.OnceValues(func() (leaseExpiries, error) { return m.leaseExpiries(bounded, index) })
	for i, r := range remotes {
		id := others[i].id
		applied, silent, _ := r.state()
		if applied >= index {
			continue
		}
		// Wait for a responsive node even if it has no lease, so that listings served by that node show the change. Wait for
		// an unresponsive or slow node only until its lease expires.
		deadline := expired
		if silent || !running[id] || m.slow(id) {
			if e, err := expiries(); err == nil { // on error, wait for the full timeout, which is always safe
				deadline = e.of(id)
			}
		}
		if !v.await(bounded, id, r, index, deadline) {
			if ctx.Err() != nil {
				return fmt.Errorf("%w: node %s has not applied the change yet (%w)", ErrUnavailable, id, ctx.Err())
			}
			r.missed(index)
		}
	}
	if err := m.awaitForgottenLeases(ctx); err != nil {
		return err
	}
	v.everywhere.reach(index)
	return nil
}

// awaitForgottenLeases waits for the lease of a recently removed node to expire. The node may still be running and using that lease, but it
// cannot renew it.
func (m *Meta) awaitForgottenLeases(ctx context.Context) error {
	var expiry time.Time
	m.fsm.view(func(*state) { expiry = m.fsm.shrunk.Add(leaseBound) })
	if !time.Now().Before(expiry) {
		return nil
	}
	wait.Sleep(ctx, time.Until(expiry))
	if ctx.Err() != nil {
		return fmt.Errorf("%w: a removed node may still hold a metadata lease (%w)", ErrUnavailable, ctx.Err())
	}
	return nil
}

// otherProcesses returns the processes of the other registered nodes, and the set of nodes that appear to be running.
func (m *Meta) otherProcesses() (others []process, running map[string]bool) {
	running = make(map[string]bool)
	for _, mem := range m.cfg.Members() {
		running[mem.ID] = running[mem.ID] || (mem.Alive && !mem.Ended)
	}
	m.fsm.view(func(s *state) {
		for id, n := range s.nodes {
			if id != m.cfg.Self.ID {
				others = append(others, process{id, n.Epoch})
			}
		}
	})
	return others, running
}

// await waits for a node to apply the index. It returns false if the deadline passes or ctx is canceled first.
func (v *visibility) await(ctx context.Context, id string, r *remote, index uint64, deadline time.Time) bool {
	for {
		applied, _, news := r.state()
		if applied >= index {
			return true
		}
		if !time.Now().Before(deadline) {
			return false
		}
		v.request(ctx, id, r, index)
		select {
		case <-news:
		case <-time.After(time.Until(deadline)):
		case <-ctx.Done():
			return false
		}
	}
}

// remotes returns the tracking state for each given process, and discards the state of earlier processes.
func (v *visibility) remotes(all []process) []*remote {
	v.mu.Lock()
	defer v.mu.Unlock()
	list := make([]*remote, len(all))
	for i, p := range all {
		r := v.nodes[p]
		if r == nil {
			r = &remote{changed: make(chan struct{})}
			for old := range v.nodes {
				if old.id == p.id {
					delete(v.nodes, old)
				}
			}
			v.nodes[p] = r
		}
		list[i] = r
	}
	return list
}

func (r *remote) state() (applied uint64, silent bool, news <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.applied, r.silent, r.changed
}

// missed notes that the node did not apply the index in time.
func (r *remote) missed(index uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.silent = r.silent || r.applied < index
}

// request asks a node to report when it has applied index. If a query to that node is in flight, it or the next one covers index.
func (v *visibility) request(ctx context.Context, id string, r *remote, index uint64) {
	r.mu.Lock()
	r.want = max(r.want, index)
	if r.inFlight || r.applied >= index {
		r.mu.Unlock()
		return
	}
	r.inFlight = true
	q := appliedQuery{id, r, r.want}
	r.mu.Unlock()
	select {
	case v.queries <- q:
	case <-ctx.Done():
		r.complete(q, 0, ctx.Err())
	}
}

// run sends the queries for other nodes' applied indexes, until ctx ends. Many callers may share one query.
func (v *visibility) run(ctx context.Context) {
	var asks sync.WaitGroup
	defer asks.Wait()
	for {
		select {
		case q := <-v.queries:
			asks.Go(func() { v.send(ctx, q) })
		case <-ctx.Done():
			return
		}
	}
}

func (v *visibility) send(ctx context.Context, q appliedQuery) {
	ctx, cancel := context.WithTimeout(ctx, v.timeout)
	defer cancel()
	applied, err := awaitApplied(ctx, v.conns, q.id, q.index)
	if err != nil {
		wait.Sleep(ctx, retryPause)
	}
	q.remote.complete(q, applied, err)
}

func (r *remote) complete(q appliedQuery, applied uint64, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.inFlight = false
	if err == nil {
		r.applied = max(r.applied, applied)
		r.silent = r.silent && applied < q.index
	}
	close(r.changed)
	r.changed = make(chan struct{})
}

func awaitApplied(ctx context.Context, conns Conns, id string, index uint64) (uint64, error) {
	conn, err := conns.Conn(id)
	if err != nil {
		return 0, err
	}
	resp, err := pb.NewMetaClient(conn).AwaitApplied(ctx, &pb.MetaAwaitAppliedRequest{Index: index})
	return resp.GetApplied(), err
}
