package queuemove

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cmd/node/internal/replicacount"
	"github.com/warrenmq/warren/internal/remedy"
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xslices"
)

const (
	// measureWait outlasts an election, and leaves half of an HTTP request's default timeout for starting the move.
	measureWait  = 5 * time.Second
	measureRetry = 200 * time.Millisecond
)

// proposal is a move that has not begun, with the state of the cluster against which it is checked.
type proposal struct {
	queue      *topology.Queue
	policySize int // the queue's target-group-size, or 0
	from, to   meta.GroupInfo

	nodes  []meta.Node
	groups []meta.GroupInfo
	moving []*topology.Queue
}

// inspect reads the current state, and refuses a queue that cannot move anywhere.
func (a *Admin) inspect(ctx context.Context, find func(*topology.Topology) *topology.Queue) (*proposal, error) {
	err := a.Meta.Current(ctx)
	if err != nil {
		return nil, fmt.Errorf("cannot move a queue without a majority of the meta group: %w", err)
	}
	p := new(proposal)
	a.Meta.View(func(t *topology.Topology) {
		if p.queue = find(t); p.queue == nil {
			err = &topology.Error{Kind: topology.ErrNotFound, Text: "cannot move the queue: it was deleted"}
			return
		}
		err = cmp.Or(t.Closed(), p.queue.CheckMovable(), t.RequireMoving())
		p.policySize, p.moving = policy.TargetSize(t.QueuePolicies(p.queue)), t.MovingQueues()
	})
	if err != nil {
		return nil, err
	}
	p.nodes, p.groups = a.Meta.Nodes(), a.Meta.Groups()
	p.from, _ = p.group(p.queue.Group) // a group with a queue is listed
	if n := p.queue.Replicas; n > 0 {  // the move must keep the queue's own count, and not that of its group
		p.from.Size, p.from.Target = n, p.from.Target[:min(n, len(p.from.Target))]
	}
	return p, nil
}

func (p *proposal) group(id uint64) (meta.GroupInfo, bool) {
	if i := slices.IndexFunc(p.groups, func(g meta.GroupInfo) bool { return g.ID == id }); i >= 0 {
		return p.groups[i], true
	}
	return meta.GroupInfo{}, false
}

// node returns a placeholder for a node that has been removed from the cluster.
func (p *proposal) node(id string) meta.Node {
	if i := slices.IndexFunc(p.nodes, func(n meta.Node) bool { return n.ID == id }); i >= 0 {
		return p.nodes[i]
	}
	return meta.Node{ID: id, Name: id}
}

func (p *proposal) refuse(format string, args ...any) error {
	return refusal("cannot move queue '%s' in vhost '%s': %s", p.queue.Name, p.queue.VHost, fmt.Sprintf(format, args...))
}

func (a *Admin) alive(ids []string) int {
	return xslices.Count(ids, a.Nodes.Alive)
}

func (a *Admin) checkLeader(p *proposal, n meta.Node) error {
	switch {
	case !a.Nodes.Alive(n.ID):
		return p.refuse("node %s is down; start it, or choose another node", n.Name)
	case n.Retiring:
		return p.refuse("node %s is being removed; choose another node", n.Name)
	case n.Drained:
		return remedy.With(p.refuse("node %s is drained; revive it, or choose another node", n.Name), remedy.Run(remedy.Intended, "revive").On(n.Name))
	case a.Nodes.CannotLead(n.ID):
		return p.refuse("node %s has a disk alarm or a stalled disk; repair it, or choose another node", n.Name)
	}
	return nil
}

// checkCount refuses a target group with fewer replicas than the queue has, unless an operator has requested that count.
func (p *proposal) checkCount(requested int) error {
	had, gets := replicacount.OfGroup(p.from), replicacount.OfGroup(p.to)
	needed := min(len(p.from.Replicas), gets) // in a small cluster, both groups have fewer replicas than their size
	if requested > had {
		needed = requested
	}
	switch {
	case requested > 0 && gets != requested:
		return p.refuse("queue group %d has a replica count of %d, not %d", p.to.ID, gets, requested)
	case requested == 0 && gets < had:
		return remedy.With(p.refuse("queue group %d would lower its replica count from %d to %d; pass --replicas %d to accept that", p.to.ID, had, gets, gets),
			remedy.Run(remedy.Intended, "move_queue --group %s --replicas %s --vhost %s -- %s", fmt.Sprint(p.to.ID), fmt.Sprint(gets), p.queue.VHost, p.queue.Name))
	case p.to.Size < cmp.Or(requested, p.from.Size):
		return p.refuse("queue group %d replaces only %d of its replicas if they are lost; choose another group", p.to.ID, p.to.Size)
	case len(p.to.Replicas) < needed:
		return p.refuse("it needs %d replicas, but the target group would have %d; start or add nodes, and try again", needed, len(p.to.Replicas))
	}
	return nil
}

// checkGroups refuses a move that the two groups could not carry out now.
func (a *Admin) checkGroups(ctx context.Context, p *proposal) error {
	m := p.queue.Move()
	switch {
	case m.Active && m.To != p.to.ID:
		return p.refuse("it is already moving to queue group %d; wait for that move, or cancel it", m.To)
	case m.Active, p.to.ID == p.from.ID:
		return nil
	}
	for _, g := range []meta.GroupInfo{p.from, p.to} {
		if running := a.alive(g.Replicas); running <= len(g.Replicas)/2 {
			return p.refuse("queue group %d has no majority, with %d of %d replicas running; start its nodes", g.ID, running, len(g.Replicas))
		}
	}
	return a.checkSpace(ctx, p)
}

// checkSpace includes the nodes that already have the queue, because they store it twice until the move has ended.
func (a *Admin) checkSpace(ctx context.Context, p *proposal) error {
	size, ok, spare := a.measure(ctx, p)
	if !ok {
		return p.refuse("its size is unknown, because the leader of queue group %d does not respond; try again", p.from.ID)
	}
	for _, id := range slices.Concat(p.to.Replicas, p.to.Target) {
		if _, known := spare[p.node(id).Name]; !known {
			return p.refuse("the free disk space of node %s, which has a replica of the target group, is unknown; "+
				"start that node, or choose another one", p.node(id).Name)
		}
	}
	return p.checkSpare(size, spare)
}

// checkSpare refuses a copy that does not fit beside the active moves on each measured node of the target group.
func (p *proposal) checkSpare(size uint64, spare map[string]uint64) error {
	for _, id := range slices.Concat(p.to.Replicas, p.to.Target) {
		name, reserved := p.node(id).Name, p.incomingBytes(id)
		if has, known := spare[name]; known && (has == 0 || has < size+reserved) {
			return p.refuse("node %s needs %d bytes of disk space for the copy and %d for other moves, but can spare %d without a disk alarm; "+
				"free disk space, or choose another node", name, size, reserved, has)
		}
	}
	return nil
}

// measure returns the results of QueueBytes and SpareBytes. It waits for those that are missing only for a moment, as during an election.
func (a *Admin) measure(ctx context.Context, p *proposal) (size uint64, ok bool, spare map[string]uint64) {
	silent := func(id string) bool {
		_, known := spare[p.node(id).Name]
		return !known && a.Nodes.Alive(id)
	}
	for began := time.Now(); ; {
		if !ok {
			size, ok = a.Space.QueueBytes(ctx, p.queue.ID)
		}
		spare = a.Space.SpareBytes(ctx)
		complete := ok && !slices.ContainsFunc(slices.Concat(p.to.Replicas, p.to.Target), silent)
		if complete || time.Since(began) >= measureWait || !wait.Sleep(ctx, measureRetry) {
			return size, ok, spare
		}
	}
}

// incomingBytes returns what the active moves have yet to copy to a node.
func (p *proposal) incomingBytes(id string) (bytes uint64) {
	for _, q := range p.moving {
		m := q.Move()
		if g, _ := p.group(m.To); g.Hosts(id) {
			bytes += m.Total - min(m.Copied, m.Total)
		}
	}
	return bytes
}
