package meta

import (
	"context"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/internal/wait"
	pb "github.com/warrenmq/warren/proto"
)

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
