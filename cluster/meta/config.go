package meta

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/events"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/log/stall"
	"github.com/warrenmq/warren/cluster/peer"
	"github.com/warrenmq/warren/internal/defaults"
	pb "github.com/warrenmq/warren/proto"
)

// ErrUnavailable means that a command timed out. It may have been applied, or may be applied later.
var ErrUnavailable = errors.New("cluster metadata is not available")

// ErrNoQuorum wraps ErrUnavailable. It means that too few nodes are reachable, so the meta group has no known leader.
var ErrNoQuorum = fmt.Errorf("%w: no majority of nodes is reachable", ErrUnavailable)

// ErrNotFound means that a command refers to an object that does not exist.
var ErrNotFound = errors.New("not found")

// Member is a node as reported by cluster membership.
type Member struct {
	ID    string // ServerID
	Name  string
	Epoch uint64
	Alive bool
	Ended bool // whether the process is known to have exited; false if it is merely unresponsive

	// Unreachable means that this node's requests do not reach the member. Housekeeping then treats the member as down, but checks that
	// protect a running node still go by Alive.
	Unreachable bool
}

// Conns provides connections to nodes by ServerID. Bootstrap also needs connections to nodes that have no cluster yet.
type Conns interface {
	Conn(serverID string) (*grpc.ClientConn, error)
}

// Stores holds the group's persistent state.
type Stores struct {
	Log       raft.LogStore
	Stable    raft.StableStore
	Snapshots raft.SnapshotStore
}

// Config configures the meta group. Fields without a default are required.
type Config struct {
	Self Node // this node's registration; Joined is ignored, and Level defaults to level.Known

	// Expect is the number of new nodes that form a cluster together. If it is 1, this node forms a cluster alone unless it finds an
	// existing cluster. If it is 0, this node can only join a cluster.
	Expect int
	// Seeded means that seed nodes are configured. A seeded node does not form a cluster alone right away. It first waits for gossip to
	// discover other new nodes, and includes them in the cluster.
	Seeded bool

	Stores    Stores
	Transport raft.Transport // Raft addresses are ServerIDs
	Conns     Conns
	Members   func() []Member // may include this node
	LastGroup uint64          // the highest ID of a queue group on this node's disk
	// Replica queries the status of a queue group's replica on the given node. If Replica is nil, forced recovery is unavailable.
	Replica func(ctx context.Context, serverID string, group uint64) (peer.Replica, error)
	// ClosedReplica asks a node how much of its closed replica is still readable. If ClosedReplica is nil, closed replicas
	// are never used as a recovery source.
	ClosedReplica func(ctx context.Context, serverID string, group uint64) (peer.ClosedReplica, error)
	// StoredEpoch returns the recovery epoch of this node's replica of a queue group, or 0. Only a standalone recovery calls it. It may be nil.
	StoredEpoch func(group uint64) (uint64, error)
	// SegmentGaps asks a node which segment files its replica lacks. If SegmentGaps is nil, every replica counts as complete.
	SegmentGaps func(ctx context.Context, serverID string, group uint64) (peer.SegmentGaps, error)

	// Definitions, Users and Permissions are the initial contents of a new cluster. If Users is nil, the user "guest" is created with full
	// permissions in the virtual host "/".
	Definitions []topology.Command
	Users       []auth.User
	Permissions []auth.Permission
	// Began, if set, is called after this node has formed a new cluster with the initial definitions above.
	Began func()

	Limits     topology.Limits  // limits for definitions created through this node; the same on all nodes
	MQTTLimits mqttstate.Limits // limits for the MQTT commands that this node proposes; the same on all nodes
	Guard      Guard            // may be nil

	GroupsPerNode int // queue groups per node, counting only groups with the default replica count; default 4
	Replicas      int // replicas per queue group; default 3
	MaxVoters     int // maximum voters in the meta group; default 5

	// PlacesQueues means that queues are packed, or balanced by their load. From level 6, swaps of leaders then even out only the streams.
	PlacesQueues bool

	ApplyTimeout    time.Duration // timeout of one command; default 4.5 s, so that clients get a response within 5 s
	VisibleTimeout  time.Duration // maximum wait for other nodes to apply a change; default and minimum 1 s (leaseBound)
	StallTimeout    time.Duration // time limit for a disk operation, after which Run fails; default 60 s
	DropAfter       time.Duration // delay before a silent node's transient queues are dropped; default 10 s
	ReplaceAfter    time.Duration // delay before a dead voter is replaced; default 30 s
	RebuildAfter    time.Duration // delay before a dead node's replicas are rebuilt elsewhere; default 10 min, never if negative
	ForgetAfter     time.Duration // delay before a dead node is forgotten; the default, 0, means never
	SnapshotBytes   int           // log growth that triggers a snapshot, with work counted as bytes; default 4 MiB
	TrailingEntries uint64        // maximum entries kept after taking a snapshot; default 2048

	// Events, if set, receives events for the changes proposed by this node.
	Events events.Publisher

	Logger *slog.Logger // default slog.Default()

	Clock leader.TimeSource // nil: the system clock

	// ClockReady is closed once Clock can be trusted. Until then no MQTT state expires, because a wrong clock could expire it early. If
	// ClockReady is nil, Clock is always trusted.
	ClockReady <-chan struct{}

	// Slow, if set, reports whether the given node is much slower than its peers. serverID may be the local node.
	Slow func(serverID string) bool
}

// Validate reports the first missing or invalid field.
func (c *Config) Validate() error {
	switch {
	case c.Self.ID == "" || c.Self.Name == "":
		return errors.New("meta: the node name and ServerID are required")
	case c.Self.Epoch == 0:
		return errors.New("meta: the process epoch must be at least 1")
	case c.Replicas < 0 || c.Replicas > MaxReplicas:
		return fmt.Errorf("meta: invalid replica count %d; the maximum is %d", c.Replicas, MaxReplicas)
	case c.Expect < 0:
		return fmt.Errorf("meta: the expected number of nodes is %d; it must not be negative", c.Expect)
	case c.Stores.Log == nil || c.Stores.Stable == nil || c.Stores.Snapshots == nil:
		return errors.New("meta: the log, stable and snapshot stores are required")
	case c.Transport == nil || c.Conns == nil || c.Members == nil:
		return errors.New("meta: Transport, Conns and Members are required")
	}
	return nil
}

func (c *Config) withDefaults() Config {
	d := *c
	defaults.Set(&d.Self.Level, level.Known)
	defaults.Set(&d.GroupsPerNode, 4)
	defaults.Set(&d.Replicas, 3)
	defaults.Set(&d.MaxVoters, 5)
	defaults.Set(&d.ApplyTimeout, 4500*time.Millisecond)
	d.VisibleTimeout = max(d.VisibleTimeout, leaseBound)
	defaults.Set(&d.StallTimeout, stall.DefaultTimeout)
	defaults.Set(&d.DropAfter, 10*time.Second)
	defaults.Set(&d.ReplaceAfter, 30*time.Second)
	defaults.Set(&d.RebuildAfter, 10*time.Minute)
	defaults.Set(&d.SnapshotBytes, 4<<20)
	defaults.Set(&d.TrailingEntries, 2048)
	defaults.Set(&d.Replica, func(context.Context, string, uint64) (peer.Replica, error) {
		return peer.Replica{}, errors.ErrUnsupported
	})
	d.Logger = cmp.Or(d.Logger, slog.Default()).With("group", "meta")
	return d
}

// Guard can refuse a command before this node proposes it. No meta group lock is held during calls to a Guard.
type Guard interface {
	CheckDefinition(topology.Command) error
	CheckSession(mqttstate.Open) error
}

type allowAll struct{}

func (allowAll) CheckDefinition(topology.Command) error { return nil }
func (allowAll) CheckSession(mqttstate.Open) error      { return nil }

func (c *Config) guard() Guard {
	if c.Guard == nil {
		return allowAll{}
	}
	return c.Guard
}

// liveOthers returns the ServerIDs of the other nodes that gossip reports as running.
func (c *Config) liveOthers() (ids []string) {
	for _, mem := range c.Members() {
		if mem.Alive && mem.ID != c.Self.ID {
			ids = append(ids, mem.ID)
		}
	}
	return ids
}

// living returns the set of running nodes, including this node.
func (c *Config) living() map[string]bool {
	alive := map[string]bool{c.Self.ID: true}
	for _, mem := range c.Members() {
		alive[mem.ID] = alive[mem.ID] || mem.Alive
	}
	return alive
}

// alive returns the live processes as seen by this node, including the local process.
func (c *Config) alive() []*pb.MetaProcess {
	list := []*pb.MetaProcess{{Id: c.Self.ID, Epoch: c.Self.Epoch}}
	for _, mem := range c.Members() {
		if mem.Alive && mem.ID != c.Self.ID {
			list = append(list, &pb.MetaProcess{Id: mem.ID, Epoch: mem.Epoch})
		}
	}
	return list
}

func (c *Config) unreachable(serverID string) bool {
	return slices.ContainsFunc(c.Members(), func(m Member) bool { return m.ID == serverID && m.Unreachable })
}

func (c *Config) slow(serverID string) bool { return c.Slow != nil && c.Slow(serverID) }
