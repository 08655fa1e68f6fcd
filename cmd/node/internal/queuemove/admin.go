package queuemove

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cmd/node/internal/replicacount"
	"github.com/warrenmq/warren/internal/lineage"
	"github.com/warrenmq/warren/internal/moveplan"
)

const (
	operatorReason = "requested by an operator"
	oneReplicaRisk = "with one replica, the queue is unavailable while its node is down, and its messages are lost if that node's disk is lost"
	twoReplicaRisk = "with two replicas, the queue is unavailable while either of their nodes is down; three survive a node failure"
)

// Placement is the part of the meta group that an Admin uses.
type Placement interface {
	Meta
	Nodes() []meta.Node
	Groups() []meta.GroupInfo
	PlaceGroup(leader string, size int) []string
	AddGroup(ctx context.Context, replicas []string, size, known int) error
	Lead(ctx context.Context, group uint64, node string) error
}

// Liveness describes nodes by ServerID. It is implemented by view.View.
type Liveness interface {
	Alive(id string) bool
	CannotLead(id string) bool
}

// Space measures queues and disks. It is implemented by Survey.
type Space interface {
	// QueueBytes estimates the disk space that a copy of the queue needs. ok is false if the queue's leader has not responded.
	QueueBytes(ctx context.Context, id queue.ID) (bytes uint64, ok bool)
	// SpareBytes returns the disk space that copies may use on each node that responds, by name.
	SpareBytes(ctx context.Context) map[string]uint64
}

// Admin checks, starts and cancels moves on any node. It implements moveplan.Operator.
type Admin struct {
	Meta  Placement
	Nodes Liveness
	Space Space
}

// Start moves a queue to the given group, and does not wait for the move. If to is 0, it creates a group with the leader and size of the
// queue's own. It never lowers the queue's replica count. A refusal is a *topology.Error.
func (a *Admin) Start(ctx context.Context, id queue.ID, to uint64, reason string, pinned bool) error {
	p, err := a.inspect(ctx, func(t *topology.Topology) *topology.Queue { return t.QueueByID(id) })
	if err != nil {
		return err
	}
	var exists bool
	if to == 0 {
		p.to = a.newGroup(p.from.Preferred, p.from.Size)
	} else if p.to, exists = p.group(to); !exists {
		return p.refuse("queue group %d does not exist", to)
	}
	if err := cmp.Or(a.checkLeader(p, p.node(p.to.Preferred)), p.checkCount(0)); err != nil {
		return err
	}
	if err := a.checkGroups(ctx, p); err != nil {
		return err
	}
	if err := a.ensureTarget(ctx, p); err != nil {
		return err
	}
	_, err = a.Meta.Apply(ctx, topology.BeginMove{ID: id, From: p.from.ID, To: p.to.ID, Pinned: pinned, Reason: reason, Floor: a.floor()})
	return err
}

// floor returns the value for topology.BeginMove.Floor.
func (a *Admin) floor() (floor uint64) {
	a.Meta.View(func(t *topology.Topology) {
		if t.Level() >= level.Seventh {
			floor = lineage.Floor(time.Now().UnixNano())
		}
	})
	return floor
}

// Move implements moveplan.Operator.
func (a *Admin) Move(ctx context.Context, vhost, name string, r moveplan.Request) (moveplan.Plan, error) {
	p, err := a.inspect(ctx, func(t *topology.Topology) *topology.Queue { return t.Queue(vhost, name) })
	if err != nil {
		return moveplan.Plan{}, err
	}
	if err := a.prepare(ctx, p, r); err != nil {
		return moveplan.Plan{}, err
	}
	if !r.DryRun {
		if err := a.begin(ctx, p); err != nil {
			return moveplan.Plan{}, err
		}
	}
	plan := moveplan.Plan{From: p.from.ID, To: p.to.ID, Node: r.Node, Warnings: []string{}}
	if m := p.queue.Move(); m.Active {
		plan.Number = m.Number
	}
	for _, id := range p.to.Target {
		plan.Members = append(plan.Members, p.node(id).Name)
	}
	if replicacount.OfGroup(p.to) == 1 && replicacount.OfGroup(p.from) > 1 {
		plan.Warnings = append(plan.Warnings, oneReplicaRisk)
	} else if replicacount.OfGroup(p.to) == 2 && replicacount.OfGroup(p.from) != 2 {
		plan.Warnings = append(plan.Warnings, twoReplicaRisk)
	}
	return plan, nil
}

// Cancel implements moveplan.Operator.
func (a *Admin) Cancel(ctx context.Context, vhost, name string) error {
	if err := a.Meta.Current(ctx); err != nil {
		return err
	}
	var q *topology.Queue
	if a.Meta.View(func(t *topology.Topology) { q = t.Queue(vhost, name) }); q == nil || !q.Move().Active {
		return nil
	}
	r, err := a.Meta.Apply(ctx, topology.EndMove{ID: q.ID, Number: q.Move().Number, Group: q.Group, Failure: moveplan.CanceledByOperator})
	if err == nil && r.Queue != nil && r.Queue.Group != q.Group {
		return refusal("cannot cancel the move of queue '%s' in vhost '%s': it has just completed; move the queue back instead", name, vhost)
	}
	return err
}

// prepare chooses the target group of a request, and checks the move.
func (a *Admin) prepare(ctx context.Context, p *proposal, r moveplan.Request) error {
	var node meta.Node
	for _, n := range p.nodes { // a node that has lost its disk is listed twice for a while
		if n.Name == r.Node && (node.ID == "" || a.Nodes.Alive(n.ID)) {
			node = n
		}
	}
	switch {
	case node.ID == "":
		return p.refuse("node '%s' is not a member of the cluster; cluster_status lists the members", r.Node)
	case r.Replicas > meta.MaxReplicas:
		return p.refuse("a queue can have at most %d replicas, not %d", meta.MaxReplicas, r.Replicas)
	case r.Replicas > 0 && r.Replicas < p.policySize:
		return p.refuse("a policy's %s of %d would raise its replica count again; change the policy first", policy.TargetGroupSize, p.policySize)
	}
	if err := a.checkLeader(p, node); err != nil {
		return err
	}
	if err := a.choose(p, node, r); err != nil {
		return err
	}
	if err := p.checkCount(r.Replicas); err != nil {
		return err
	}
	return a.checkGroups(ctx, p)
}

// choose sets the target group. Its ID is 0 if the group must be created.
func (a *Admin) choose(p *proposal, node meta.Node, r moveplan.Request) error {
	if r.Group != 0 {
		var exists bool
		if p.to, exists = p.group(r.Group); !exists || p.to.Preferred != node.ID {
			return p.refuse("node %s does not lead a queue group %d; cluster_status lists the groups and their leaders", node.Name, r.Group)
		}
		return nil
	}
	count := cmp.Or(r.Replicas, replicacount.OfGroup(p.from))
	unsuitable := func(g meta.GroupInfo) bool {
		return g.Preferred != node.ID || replicacount.OfGroup(g) != count || g.Size < cmp.Or(r.Replicas, p.from.Size) || (r.Separate && g.ID == p.from.ID)
	}
	candidates := slices.DeleteFunc(slices.Clone(p.groups), unsuitable)
	if len(candidates) == 0 {
		p.to = a.newGroup(node.ID, count)
		return nil
	}
	preferred := p.from.ID
	if m := p.queue.Move(); m.Active {
		preferred = m.To // a repeated request joins the active move
	}
	if i := slices.IndexFunc(candidates, func(g meta.GroupInfo) bool { return g.ID == preferred }); i >= 0 {
		p.to = candidates[i]
		return nil
	}
	occupants := a.occupants(candidates)
	p.to = slices.MinFunc(candidates, func(x, y meta.GroupInfo) int {
		return cmp.Or(
			cmp.Compare(a.alive(y.Replicas), a.alive(x.Replicas)),
			cmp.Compare(occupants[x.ID].pinned, occupants[y.ID].pinned),
			cmp.Compare(occupants[x.ID].all, occupants[y.ID].all),
			cmp.Compare(x.ID, y.ID))
	})
	return nil
}

// newGroup describes a group that ensureTarget must create.
func (a *Admin) newGroup(leader string, size int) meta.GroupInfo {
	set := a.Meta.PlaceGroup(leader, size)
	return meta.GroupInfo{Preferred: leader, Size: size, Replicas: set, Target: set}
}

type occupancy struct{ all, pinned int }

// occupants counts the queues that are in the groups or are moving to them.
func (a *Admin) occupants(groups []meta.GroupInfo) map[uint64]occupancy {
	counts := make(map[uint64]occupancy)
	add := func(group uint64, q *topology.Queue) {
		o := counts[group]
		if o.all++; q.Move().Pinned {
			o.pinned++
		}
		counts[group] = o
	}
	a.Meta.View(func(t *topology.Topology) {
		for _, g := range groups {
			for _, q := range t.QueuesIn(g.ID) {
				add(g.ID, q)
			}
		}
		for _, q := range t.MovingQueues() {
			add(q.Move().To, q)
		}
	})
	return counts
}

// begin starts a move that has passed the checks, and updates p with the outcome.
func (a *Admin) begin(ctx context.Context, p *proposal) error {
	if err := a.ensureTarget(ctx, p); err != nil {
		return err
	}
	// Without this, the balancing of leaders could give the whole group to another node.
	if err := a.Meta.Lead(ctx, p.to.ID, p.node(p.to.Preferred).Name); err != nil {
		return err
	}
	r, err := a.Meta.Apply(ctx, topology.BeginMove{ID: p.queue.ID, From: p.from.ID, To: p.to.ID, Pinned: true, Reason: operatorReason, Floor: a.floor()})
	if err == nil {
		p.queue = r.Queue
	}
	return err
}

func (a *Admin) ensureTarget(ctx context.Context, p *proposal) error {
	if p.to.ID != 0 {
		return nil
	}
	known := replicacount.LedBy(p.groups, p.to.Preferred, p.to.Size)
	if err := a.Meta.AddGroup(ctx, p.to.Replicas, p.to.Size, len(known)); err != nil {
		return err
	}
	for _, g := range replicacount.LedBy(a.Meta.Groups(), p.to.Preferred, p.to.Size) {
		if _, old := p.group(g.ID); !old && len(g.Replicas) >= len(p.to.Replicas) {
			p.to = g
			return nil
		}
	}
	return p.refuse("the queue groups have changed meanwhile; try again")
}

func refusal(format string, args ...any) error {
	return &topology.Error{Kind: topology.ErrPreconditionFailed, Text: fmt.Sprintf(format, args...)}
}
