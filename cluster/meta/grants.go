package meta

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/internal/wait"
	pb "github.com/warrenmq/warren/proto"
)

// grants records the metadata leases granted by the meta leader. A change is acknowledged only once every node has applied it or lost its
// lease, and this record shows which nodes hold no lease to begin with. It is only an optimization: without it, a node that is down would
// delay every change by leaseBound.
type grants struct {
	pb.UnimplementedMetaLeasesServer
	cfg  *Config
	node *raftNode

	mu     sync.Mutex
	term   uint64
	since  time.Time            // start of tracking in this term; all leases of earlier terms were granted before this time
	latest map[string]time.Time // when each node last requested a lease
	seen   map[string]time.Time // time of each node's last lease request, kept even after the lease expires
}

// begin resets the tracking if term is a new term. The caller holds mu.
func (g *grants) begin(term uint64) {
	if term > g.term {
		g.term, g.since, g.latest = term, time.Now(), make(map[string]time.Time)
		g.seen = make(map[string]time.Time)
	}
}

// record notes a node's lease request. Call it before reading the commit index for the response. In the opposite order, the node could miss
// a change that commits in between: the returned index would not include the change, and the change would not wait for a lease that is not
// recorded yet.
func (g *grants) record(term uint64, id string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.begin(term)
	if id != "" {
		now := time.Now()
		g.latest[id], g.seen[id] = now, now
	}
}

// lastRequest returns when a node last requested a lease in term, or the zero time.
func (g *grants) lastRequest(term uint64, id string) time.Time {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.begin(term)
	return g.seen[id]
}

// remaining returns how much longer each granted lease can be valid, including any leases granted by earlier leaders.
func (g *grants) remaining(term uint64) *pb.MetaLeasesResponse {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.begin(term)
	maps.DeleteFunc(g.latest, func(_ string, at time.Time) bool { return time.Since(at) >= leaseBound })
	resp := &pb.MetaLeasesResponse{InheritedNanos: int64(leaseBound - time.Since(g.since)), GrantedNanos: make(map[string]int64)}
	for id, at := range g.latest {
		resp.GrantedNanos[id] = int64(leaseBound - time.Since(at))
	}
	return resp
}

// watchElections starts tracking lease grants as soon as this node is elected. A new leader does not know which leases its predecessors
// granted, so for the first leaseBound of tracking it assumes that every node holds one. Starting early lets that period pass before the
// first change has to wait for it.
func (g *grants) watchElections(ctx context.Context, r *raft.Raft) {
	events := make(chan raft.Observation, 1)
	observer := raft.NewObserver(events, false, func(o *raft.Observation) bool { return o.Data == raft.Leader })
	r.RegisterObserver(observer)
	defer r.DeregisterObserver(observer)
	for {
		if _, term, err := g.node.leaderTerm(); err == nil {
			g.record(term, "")
		}
		if !wait.On(ctx, events) {
			return
		}
	}
}

// grantedLeases runs on the leader. It returns the maximum remaining time of the leases granted before index was committed. A deposed
// leader may safely answer too. It does not know its successor's leases, but those were granted after index was committed, so their holders
// must apply that entry before using them.
func (g *grants) grantedLeases(index uint64) (*pb.MetaLeasesResponse, error) {
	r, term, err := g.node.leaderTerm()
	if err != nil {
		return nil, err
	}
	if r.CommitIndex() < index || r.CurrentTerm() != term {
		return nil, errNotLeader
	}
	return g.remaining(term), nil
}

// leaseExpiries holds the expiry times of the leases granted before an index was committed.
type leaseExpiries struct {
	received time.Time
	leases   *pb.MetaLeasesResponse
}

func (e leaseExpiries) of(id string) time.Time {
	return e.received.Add(time.Duration(max(e.leases.GetInheritedNanos(), e.leases.GetGrantedNanos()[id])))
}

// leaseExpiries queries the meta leader for the expiry times of the leases granted before index was committed.
func (g *grants) leaseExpiries(ctx context.Context, index uint64) (leaseExpiries, error) {
	leases, err := g.requestLeases(ctx, index)
	return leaseExpiries{time.Now(), leases}, err
}

func (g *grants) requestLeases(ctx context.Context, index uint64) (*pb.MetaLeasesResponse, error) {
	leader := g.node.Leader()
	switch leader {
	case "":
		return nil, ErrNoQuorum
	case g.cfg.Self.ID:
		return g.grantedLeases(index)
	}
	conn, err := g.cfg.Conns.Conn(leader)
	if err != nil {
		return nil, err
	}
	resp, err := pb.NewMetaLeasesClient(conn).Remaining(ctx, &pb.MetaLeasesRequest{Index: index})
	if status.Code(err) == codes.Unimplemented {
		// The leader runs an older version that grants no leases, so report none. The lease guarantee holds only once all nodes are
		// upgraded.
		return &pb.MetaLeasesResponse{}, nil
	}
	return resp, err
}

// Remaining serves grantedLeases to other nodes.
func (g *grants) Remaining(_ context.Context, req *pb.MetaLeasesRequest) (*pb.MetaLeasesResponse, error) {
	resp, err := g.grantedLeases(req.GetIndex())
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	return resp, nil
}
