package meta

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/internal/wait"
)

// visibility tracks the applied index of each other node.
type visibility struct {
	cfg        *Config
	fsm        *fsm
	grants     *grants
	watches    chan *remote  // processes for which run must start a watch
	stopped    chan struct{} // closed when run starts no more watches
	everywhere progress      // index up to which every lease holder has applied the log

	mu    sync.Mutex
	nodes map[process]*remote
}

// process identifies one execution of a node. Progress is tracked per process, because a restart can lower a node's applied index.
type process struct {
	id    string
	epoch uint64
}

// AwaitVisible waits until every other registered node has either applied the given committed index or lost any lease that it got before
// the commit. Such leases expire within VisibleTimeout, which bounds the wait (see Lease). AwaitVisible returns ErrUnavailable if ctx ends
// first.
func (v *visibility) AwaitVisible(ctx context.Context, index uint64) error {
	if index <= v.everywhere.now() {
		return nil
	}
	expired := time.Now().Add(v.cfg.VisibleTimeout)
	bounded, cancel := context.WithDeadline(ctx, expired)
	defer cancel()
	others, running := v.otherProcesses()
	remotes := v.remotes(others)
	for _, r := range remotes {
		if running[r.id] && r.need(index) {
			v.startWatch(bounded, r) // watch all nodes in parallel
		}
	}
	expiries := sync.OnceValues(func() (leaseExpiries, error) { return v.grants.leaseExpiries(bounded, index) })
	for _, r := range remotes {
		id := r.id
		applied, silent, _ := r.state()
		if applied >= index {
			continue
		}
		// Wait for a responsive node even if it has no lease, so that listings served by that node show the change. Wait for
		// an unresponsive or slow node only until its lease expires.
		deadline := expired
		if silent || !running[id] || v.cfg.slow(id) {
			if e, err := expiries(); err == nil { // on error, wait for the full timeout, which is always safe
				deadline = e.of(id)
			}
		}
		if !v.await(bounded, r, index, deadline) {
			if ctx.Err() != nil {
				return fmt.Errorf("%w: node %s has not applied the change yet (%w)", ErrUnavailable, id, ctx.Err())
			}
			r.missed(index)
		}
	}
	if err := v.awaitForgottenLeases(ctx); err != nil {
		return err
	}
	v.everywhere.reach(index)
	return nil
}

// awaitDefinitionsVisible waits until the definitions that View shows are in effect on every node. That includes this node, because View
// shows an entry before the watchers, such as the routing table, have it.
func (v *visibility) awaitDefinitionsVisible(ctx context.Context) error {
	index := v.fsm.defined.Load()
	if v.fsm.progress.now() < index {
		bounded, cancel := context.WithTimeout(ctx, v.cfg.ApplyTimeout)
		defer cancel()
		applied := v.fsm.progress.await(bounded, index)
		if applied < index {
			return fmt.Errorf("%w: this node has not finished applying a change (%w)", ErrUnavailable, bounded.Err())
		}
	}
	return v.AwaitVisible(ctx, index)
}

// awaitForgottenLeases waits for the lease of a recently removed node to expire. The node may still be running and using that lease, but it
// cannot renew it.
func (v *visibility) awaitForgottenLeases(ctx context.Context) error {
	var expiry time.Time
	v.fsm.view(func(*state) { expiry = v.fsm.shrunk.Add(leaseBound) })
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
func (v *visibility) otherProcesses() (others []process, running map[string]bool) {
	running = make(map[string]bool)
	for _, mem := range v.cfg.Members() {
		running[mem.ID] = running[mem.ID] || (mem.Alive && !mem.Ended)
	}
	v.fsm.view(func(s *state) {
		for id, n := range s.nodes {
			if id != v.cfg.Self.ID {
				others = append(others, process{id, n.Epoch})
			}
		}
	})
	return others, running
}

// await waits for a node to apply the index. It returns false if the deadline passes or ctx is canceled first.
func (v *visibility) await(ctx context.Context, r *remote, index uint64, deadline time.Time) bool {
	for {
		applied, _, news := r.state()
		if applied >= index {
			return true
		}
		if !time.Now().Before(deadline) {
			return false
		}
		if r.need(index) {
			v.startWatch(ctx, r)
		}
		select {
		case <-news:
		case <-time.After(time.Until(deadline)):
		case <-ctx.Done():
			return false
		}
	}
}

// remotes returns the tracking state for each given process, and discards the state of all others.
func (v *visibility) remotes(all []process) []*remote {
	v.mu.Lock()
	defer v.mu.Unlock()
	list := make([]*remote, len(all))
	for i, p := range all {
		r := v.nodes[p]
		if r == nil {
			r = &remote{id: p.id, changed: make(chan struct{})}
			v.nodes[p] = r
		}
		list[i] = r
	}
	if len(v.nodes) > len(all) {
		maps.DeleteFunc(v.nodes, func(p process, _ *remote) bool { return !slices.Contains(all, p) })
	}
	return list
}

// prepare starts to watch the known processes before a change is proposed, so that the wait for its visibility needs no request.
func (v *visibility) prepare(ctx context.Context) {
	var unwatched []*remote
	v.mu.Lock()
	for _, r := range v.nodes {
		if r.needSoon() {
			unwatched = append(unwatched, r)
		}
	}
	v.mu.Unlock()
	for _, r := range unwatched {
		v.startWatch(ctx, r)
	}
}

func (v *visibility) startWatch(ctx context.Context, r *remote) {
	select {
	case v.watches <- r:
	case <-v.stopped: // r stays marked as watched, so that callers wait for their deadline instead of trying again
	case <-ctx.Done():
		r.endWatch()
	}
}

// run runs the watches until ctx ends. Each watch has a time limit, so that a stream on a dead connection is replaced.
func (v *visibility) run(ctx context.Context) {
	var watches sync.WaitGroup
	defer watches.Wait()
	defer close(v.stopped)
	for {
		select {
		case r := <-v.watches:
			watches.Go(func() {
				ctx, cancel := context.WithTimeout(ctx, v.cfg.VisibleTimeout)
				defer cancel()
				r.watch(ctx, v.cfg.Conns)
			})
		case <-ctx.Done():
			return
		}
	}
}
