package peer

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/cluster/internal/overdraft"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/defaults"
	"github.com/warrenmq/warren/internal/lineage"
	"github.com/warrenmq/warren/internal/revert"
	"github.com/warrenmq/warren/internal/wait"
	pb "github.com/warrenmq/warren/proto"
)

// keyGroup is the metadata key for the group of an Append stream.
const keyGroup = "warren-group"

// TransportsConfig configures Transports. Fields without a default are required.
type TransportsConfig struct {
	Identity Identity
	Conns    *Conns
	// Lease is the length of the Raft lease, measured from a request's send time. After acknowledging the request, a follower votes for no
	// other node during that period. The value is half of Raft's HeartbeatTimeout. The default is 500 ms.
	Lease time.Duration
	// CallTimeout is the timeout for vote requests and heartbeats. The default is 1 s.
	CallTimeout time.Duration
	// InFlight is the number of concurrent append requests per follower. With the default of 2, one request crosses the network while the
	// follower syncs the other. Higher values only make the requests smaller.
	InFlight int
	// Alarms, if set, is called with the resource alarms in each peer's heartbeats. It must not block.
	Alarms func(serverID string, alarms uint32)
	// Comes, if set, reports whether the local replica of a group is about to be opened. It distinguishes a starting replica from a lost
	// replica.
	Comes func(group uint64) bool
	// SnapshotRate limits the total rate of this node's outgoing snapshots, in bytes per second. The default is 128 MiB/s.
	SnapshotRate int64
	Logger       *slog.Logger // default slog.Default()
	// Memory, if set, is the budget that limits how many large entries are replicated at once.
	Memory *budget.Budget

	// Lineage, if set, returns the last command that a group's local replica has applied, and whether its history has an earlier one.
	Lineage func(group uint64, earlier lineage.Point) (last lineage.Point, contained bool)
	// Diverged, if set, is called when a leader lacks an entry that the local replica has applied. The transport is closed, and the replica
	// must be resynchronized. The meta group is group 0.
	Diverged func(group uint64)
	// Replacing, if set, is called before a leader replaces entries that an earlier process may have applied. They are gone once the replica
	// has applied the given index.
	Replacing func(group, from uint64) error
	Reverts   *revert.Record
}

// Transports holds a node's Raft transports, one per group. ServerIDs serve as Raft addresses.
type Transports struct {
	pb.UnimplementedRaftServer
	cfg       TransportsConfig
	started   time.Time
	dead      chan string   // peers whose process is probably gone
	throttle  wait.Throttle // for outgoing snapshots, to leave bandwidth for client traffic
	abstained timestamp     // see Abstain

	loading   overdraft.Gate // large entries that are read from disk for a follower
	receiving overdraft.Gate // large requests that are arriving from a leader
	ingesting overdraft.Gate // large bodies that are arriving with a snapshot

	mu     sync.Mutex
	groups map[uint64]*Transport
}

// NewTransports makes the transports and registers their service.
func NewTransports(cfg TransportsConfig, server *Server) (*Transports, error) {
	if cfg.Identity.ServerID == "" || cfg.Conns == nil || server == nil {
		return nil, errors.New("peer: transports require Identity, Conns and a server")
	}
	cfg.Lease = cmp.Or(cfg.Lease, 500*time.Millisecond)
	cfg.CallTimeout = cmp.Or(cfg.CallTimeout, time.Second)
	if cfg.InFlight < 1 {
		cfg.InFlight = 2
	}
	if cfg.SnapshotRate < 1 {
		cfg.SnapshotRate = 128 << 20
	}
	defaults.Set(&cfg.Alarms, func(string, uint32) {})
	defaults.Set(&cfg.Lineage, func(uint64, lineage.Point) (lineage.Point, bool) { return lineage.Point{}, true })
	defaults.Set(&cfg.Diverged, func(uint64) {})
	defaults.Set(&cfg.Replacing, func(uint64, uint64) error { return nil })
	defaults.Set(&cfg.Logger, slog.Default())
	ts := &Transports{
		cfg: cfg, started: time.Now(),
		loading: overdraft.NewGate(cfg.Memory), receiving: overdraft.NewGate(cfg.Memory), ingesting: overdraft.NewGate(cfg.Memory),
		dead:     make(chan string, 64),
		throttle: wait.Throttle{PerSecond: cfg.SnapshotRate},
		groups:   make(map[uint64]*Transport),
	}
	pb.RegisterRaftServer(server, demoteService{ts})
	cfg.Conns.serve(server)
	failOver := func(serverID string) {
		wait.TrySend(ts.dead, serverID) // dropped if many nodes died at once; election timeouts then take over
	}
	cfg.Conns.watchSuspect(failOver)
	cfg.Conns.WatchDead(failOver)
	return ts, nil
}

// Transport returns a group's transport. If the transport is missing or closed, a new transport is created.
func (ts *Transports) Transport(group uint64) *Transport {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	t := ts.groups[group]
	if t == nil {
		t = newTransport(ts, group)
		ts.groups[group] = t
	}
	return t
}

// find returns a group's transport, or an error if the group is not open on this node.
func (ts *Transports) find(group uint64) (*Transport, error) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if t := ts.groups[group]; t != nil && t.open.Load() {
		return t, nil
	}
	return nil, status.Errorf(codes.NotFound, "group %d is not open on %s", group, ts.cfg.Identity.ServerID)
}

func (ts *Transports) drop(t *Transport) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if ts.groups[t.group] == t {
		delete(ts.groups, t.group)
	}
}

// Run starts fast failover elections whenever a leader's process exits. It returns when ctx is canceled.
func (ts *Transports) Run(ctx context.Context) error {
	var elections sync.WaitGroup
	defer elections.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for {
		select {
		case serverID := <-ts.dead:
			for _, t := range ts.ledBy(serverID) {
				elections.Go(func() { t.failOver(ctx, serverID) })
			}
		case <-ctx.Done():
			return nil
		}
	}
}

func (ts *Transports) ledBy(serverID string) []*Transport {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	var led []*Transport
	for _, t := range ts.groups {
		if r := t.raft.Load(); r != nil {
			if _, leader := r.LeaderWithID(); string(leader) == serverID {
				led = append(led, t)
			}
		}
	}
	return led
}

// Link serves the heartbeats of one peer.
func (ts *Transports) Link(stream pb.Raft_LinkServer) error {
	caller, _ := CallerOf(stream.Context())
	if err := stream.SendHeader(ts.cfg.Identity.process()); err != nil {
		return err
	}
	for {
		if c := ts.cfg.Conns.find(caller.ServerID); c != nil {
			c.heard.set()
		}
		msg, err := stream.Recv()
		if err != nil {
			return err
		}
		ts.cfg.Alarms(caller.ServerID, msg.Alarms)
		answers := &pb.RaftBeatAnswers{Number: msg.Number, Answers: make([]*pb.RaftBeatAnswer, len(msg.Beats))}
		answers.Delays = ts.cfg.Conns.delays.Load()
		for i, b := range msg.Beats {
			answers.Answers[i] = ts.beat(caller.ServerID, b)
		}
		if clock := ts.cfg.Conns.cfg.Clock; clock != nil {
			r := clock.Read()
			answers.WallTime, answers.ClusterTime = r.Wall, r.Cluster
		}
		if err := stream.Send(answers); err != nil {
			return err
		}
	}
}

func (ts *Transports) beat(leader string, b *pb.RaftBeat) *pb.RaftBeatAnswer {
	t, err := ts.find(b.Group)
	if err != nil {
		return &pb.RaftBeatAnswer{}
	}
	return t.serveBeat(leader, b)
}
