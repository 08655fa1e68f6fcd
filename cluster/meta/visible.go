package meta

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/internal/wait"
	pb "github.com/warrenmq/warren/proto"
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
// shows an entry before the watchers, such as the routing table, have it. It covers access and one vhost, or all vhosts if the name is "".
func (v *visibility) awaitDefinitionsVisible(ctx context.Context, vhost string) error {
	index := v.fsm.defined.of(vhost)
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

// maxUnusedReports is the number of reports in a row that no caller needs, after which a watch ends. Without this limit, every node of a
// large cluster could report every entry to every other node.
const maxUnusedReports = 8

// remote tracks the applied index of another node's process. While it is watched, the process reports each new index without being asked.
// All callers share one watch.
type remote struct {
	id string

	mu      sync.Mutex
	applied uint64
	want    uint64        // highest index that a caller has asked for
	overdue uint64        // highest index that the process did not apply in time
	unused  int           // number of reports since a caller last needed one
	watched bool          // set while a watch is running or about to start
	polled  bool          // set if the process runs a release without MetaProgress, so that a watch is a single AwaitApplied call
	changed chan struct{} // closed and replaced at each report, and when a watch ends
}

// state returns the applied index, and a channel that signals news. A silent process has missed a deadline and has not caught up since.
// Callers wait for it only until its lease expires.
func (r *remote) state() (applied uint64, silent bool, news <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.applied, r.applied < r.overdue, r.changed
}

// missed notes that the process did not apply the index in time.
func (r *remote) missed(index uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.overdue = max(r.overdue, index)
}

// need notes that a caller waits for index. It returns true if the caller must start a watch.
func (r *remote) need(index uint64) (start bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.want, r.unused = max(r.want, index), 0
	start = !r.watched && r.applied < index
	r.watched = r.watched || start
	return start
}

// needSoon is like need, for an index that is not known yet.
func (r *remote) needSoon() (start bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.unused = 0
	start = !r.watched && !r.polled && r.applied >= r.overdue
	r.watched = r.watched || start
	return start
}

// watch records the reports of the process, until they are no longer needed or ctx ends. After a failure, waiting callers start another
// watch, or wait for the lease of the process to expire.
func (r *remote) watch(ctx context.Context, conns Conns) {
	defer r.endWatch()
	r.mu.Lock()
	polled, want := r.polled, r.want
	r.mu.Unlock()
	var err error
	if polled {
		err = r.poll(ctx, conns, want)
	} else {
		err = r.receive(ctx, conns)
	}
	if !polled && status.Code(err) == codes.Unimplemented {
		r.mu.Lock()
		r.polled = true
		r.mu.Unlock()
	} else if err != nil {
		wait.Sleep(ctx, retryPause)
	}
}

func (r *remote) receive(ctx context.Context, conns Conns) error {
	conn, err := conns.Conn(r.id)
	if err != nil {
		return err
	}
	stream, err := pb.NewMetaProgressClient(conn).Watch(ctx, &pb.MetaWatchRequest{})
	if err != nil {
		return err
	}
	for {
		resp, err := stream.Recv()
		if err != nil || !r.report(resp.GetApplied()) {
			return err
		}
	}
}

func (r *remote) poll(ctx context.Context, conns Conns, index uint64) error {
	applied, err := awaitApplied(ctx, conns, r.id, index)
	if err == nil {
		r.report(applied)
	}
	return err
}

func awaitApplied(ctx context.Context, conns Conns, id string, index uint64) (uint64, error) {
	conn, err := conns.Conn(id)
	if err != nil {
		return 0, err
	}
	resp, err := pb.NewMetaClient(conn).AwaitApplied(ctx, &pb.MetaAwaitAppliedRequest{Index: index})
	return resp.GetApplied(), err
}

// report records an applied index, and returns whether more reports are worth their cost.
func (r *remote) report(applied uint64) (more bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.applied >= r.want {
		r.unused++
	}
	r.applied = max(r.applied, applied)
	r.signal()
	return r.unused < maxUnusedReports
}

func (r *remote) endWatch() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.watched = false
	r.signal()
}

// signal wakes the waiting callers. The caller holds mu.
func (r *remote) signal() {
	close(r.changed)
	r.changed = make(chan struct{})
}

// progressService serves the watches of other nodes.
type progressService struct {
	pb.UnimplementedMetaProgressServer
	applied *progress
}

func (s progressService) Watch(_ *pb.MetaWatchRequest, stream pb.MetaProgress_WatchServer) error {
	ctx := stream.Context()
	for applied := s.applied.now(); ctx.Err() == nil; applied = s.applied.await(ctx, applied+1) {
		if err := stream.Send(&pb.MetaAwaitAppliedResponse{Applied: applied}); err != nil {
			return err
		}
	}
	return status.FromContextError(ctx.Err()).Err()
}
