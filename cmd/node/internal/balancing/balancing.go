// Package balancing starts the moves of queues that no operator has named. Package plan chooses them, and package queuemove carries them out.
//
//   - Meter measures the groups that its node leads.
//   - Balancer runs on the meta leader, and moves queues off busy groups and nodes.
//   - Grower runs on every node, and moves the queues whose group lacks their replica count.
//   - Packer serves `rebalance --pack`.
//   - Spreader serves `rebalance`, after the leaders of whole groups have moved.
//
// Nothing here is stored. A new meta leader begins by measuring again.
package balancing

import (
	"context"
	"errors"
	"log/slog"
	"slices"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cluster/security"
	"github.com/warrenmq/warren/cmd/node/internal/balancing/plan"
	"github.com/warrenmq/warren/cmd/node/internal/replicacount"
	"github.com/warrenmq/warren/internal/moveplan"
)

// movesAtOnce is the number of active moves in the cluster at which Grower, Packer and Spreader start no more.
const movesAtOnce = 4

var errClosed = errors.New("queues cannot move while the cluster is a standby or fenced; run the command on the primary")

// Meta is the part of the meta group that this package uses.
type Meta interface {
	View(func(*topology.Topology))
	Apply(ctx context.Context, c topology.Command) (topology.Result, error)
	Groups() []meta.GroupInfo
	GroupsInUse() []meta.GroupInfo
	Nodes() []meta.Node
	Leader() string
	PlaceGroup(leader string, size int) []string
	AddGroup(ctx context.Context, replicas []string, size, known int) error
	GrowGroup(ctx context.Context, group uint64, count int) error
}

// Config holds the dependencies of this package's types. All are required.
type Config struct {
	Self string // ServerID
	Meta Meta
	// Loads measures the groups of all responding nodes. See Meter.Collect.
	Loads func(context.Context) map[uint64]Load
	// Sizes is queuemove.Survey.Sizes.
	Sizes func(context.Context, []queue.ID) map[queue.ID]uint64
	// Led lists the groups that this node leads.
	Led func() []uint64
	// Fit reports whether a node runs, and is not slow, being removed or unable to lead.
	Fit func(serverID string) bool
	// Start is queuemove.Admin.Start.
	Start func(ctx context.Context, id queue.ID, group uint64, reason string, pinned bool) error
	// QueuesPerGroup is the number of queues at which a group is full. 0 turns packing off.
	QueuesPerGroup int
	Logger         *slog.Logger
}

// moving returns the number of active moves, or the reason why no queue can move.
func (c *Config) moving() (active int, err error) {
	c.Meta.View(func(t *topology.Topology) {
		if active, err = len(t.MovingQueues()), t.RequireMoving(); t.Closed() != nil {
			err = errClosed
		}
	})
	return active, err
}

// accepts reports whether a group has all its replicas, on fit nodes.
func (c *Config) accepts(g meta.GroupInfo) bool {
	return len(g.Replicas) == len(g.Target) &&
		!slices.ContainsFunc(g.Target, func(id string) bool { return !c.Fit(id) || !slices.Contains(g.Replicas, id) })
}

// addGroup gives a node one more group of the given size than it has in groups.
func (c *Config) addGroup(ctx context.Context, groups []meta.GroupInfo, leader string, size int) error {
	return c.Meta.AddGroup(ctx, c.Meta.PlaceGroup(leader, size), size, len(replicacount.LedBy(groups, leader, size)))
}

// staysPut reports whether only an operator or the Grower may move a queue.
func staysPut(q *topology.Queue) bool { return q.CheckMovable() != nil || q.Replicas > 0 }

// canceled reports whether an operator has canceled a queue's latest move. A rebalance leaves such a queue alone. It consists of repeated
// requests to any nodes, so it cannot tell which cancellations are older than itself.
func canceled(q *topology.Queue) bool { return q.Move().Failure == moveplan.CanceledByOperator }

// describe returns a group without its load and queues.
func (c *Config) describe(g meta.GroupInfo) plan.Group {
	return plan.Group{
		ID: g.ID, Node: security.NodeName(g.Preferred), Replicas: plan.Replicas{Requested: g.Size, Placed: len(g.Target)},
		Pinned: g.Chosen, Closed: !c.accepts(g),
	}
}
