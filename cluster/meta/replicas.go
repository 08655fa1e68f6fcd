package meta

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/warrenmq/warren/cluster/placement"
	pb "github.com/warrenmq/warren/proto"
)

var (
	// ErrNotRunning means that the node cannot accept a replica now.
	ErrNotRunning = errors.New("the node is down or in maintenance mode")
	// ErrTooMany means that the group already has the maximum number of replicas.
	ErrTooMany = fmt.Errorf("a queue group can have at most %d replicas", MaxReplicas)
	// ErrNoOther means that the group would be left with too few replicas.
	ErrNoOther = errors.New("no other node is available to take over the replica")
	// ErrNoExchange means that the new leader has no group to swap with the old leader. Without a swap, the new leader would lead too many
	// groups.
	ErrNoExchange = errors.New("cannot keep leaders balanced: the target node leads no queue group that it can swap with the current leader")

	errChanged = errors.New("the queue group's replicas were changed by a concurrent operation; try again")
)

// groupAdmin changes the replicas and preferred leaders of queue groups on request. Like placer, it only sets the target replicas. The
// group's leader then moves the replicas.
type groupAdmin struct {
	cfg      *Config
	fsm      *fsm
	local    *localState
	proposer *proposer
}

// AddReplica adds a replica on the named node. Balancing may move the extra replica, but does not remove it.
func (ga *groupAdmin) AddReplica(ctx context.Context, group uint64, name string) error {
	g, err := ga.local.existing(group)
	if err != nil {
		return err
	}
	id, open, err := ga.named(name)
	switch {
	case err != nil:
		return err
	case slices.Contains(g.Target, id):
		return nil
	case !open:
		return fmt.Errorf("%s: %w", name, ErrNotRunning)
	case len(g.Target) >= MaxReplicas:
		return ErrTooMany
	}
	return ga.retarget(ctx, g, append(slices.Clone(g.Target), id), g.Preferred, false)
}

// GrowGroup increases the group's number of replicas to count, or to the number of available nodes if that is lower. It uses the placement
// rules for new groups.
func (ga *groupAdmin) GrowGroup(ctx context.Context, group uint64, count int) error {
	g, err := ga.local.existing(group)
	if err != nil {
		return err
	}
	target := placement.Choose(ga.placeable(), g.Target, min(count, MaxReplicas))
	if len(target) == len(g.Target) {
		return nil
	}
	return ga.retarget(ctx, g, target, g.Preferred, false)
}

// RemoveReplica removes a group's replica from the named node. It places a replacement on another node, unless the group has more than
// GroupInfo.Size replicas.
func (ga *groupAdmin) RemoveReplica(ctx context.Context, group uint64, name string) error {
	g, err := ga.local.existing(group)
	if err != nil {
		return err
	}
	id, _, err := ga.named(name)
	if err != nil || !slices.Contains(g.Target, id) {
		return err
	}
	target, ok := placement.Without(ga.placeable(), g.Target, id, g.Size)
	if !ok {
		return fmt.Errorf("%s: %w", name, ErrNoOther)
	}
	preferred := g.Preferred
	if preferred == id {
		preferred = target[0] // used if no node has a group to give in return; automatic balancing then evens out the leaders later
		for _, to := range target {
			err := ga.exchange(ctx, g, to)
			if err == nil {
				preferred = to
				break
			}
			if !errors.Is(err, ErrNoExchange) {
				return err
			}
		}
	}
	return ga.retarget(ctx, g, target, preferred, false)
}

// Lead pins a group's leadership to the named node, even if that unbalances the queues. The node must have a replica. The previous leader
// gets another group in exchange, so that each node keeps its number of groups.
func (ga *groupAdmin) Lead(ctx context.Context, group uint64, name string) error {
	g, err := ga.local.existing(group)
	if err != nil {
		return err
	}
	id, open, err := ga.named(name)
	switch {
	case err != nil:
		return err
	case g.Preferred == id:
		return ga.retarget(ctx, g, g.Target, id, true)
	case !slices.Contains(g.Replicas, id) || !slices.Contains(g.Target, id):
		return fmt.Errorf("node %s has no replica of the queue group: %w", name, ErrNotFound)
	case !open:
		return fmt.Errorf("%s: %w", name, ErrNotRunning)
	}
	if err := ga.exchange(ctx, g, id); err != nil {
		return err
	}
	return ga.retarget(ctx, g, g.Target, id, true)
}

// Rebalance unpins all leaders pinned by operators, so that automatic balancing applies to every group again.
func (ga *groupAdmin) Rebalance(ctx context.Context) error {
	if !slices.ContainsFunc(ga.local.Groups(), func(g GroupInfo) bool { return g.Chosen }) {
		return nil
	}
	if err := ga.proposer.change(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_Rebalance{Rebalance: true}}); err != nil {
		return fmt.Errorf("clear the manually chosen leaders: %w", err)
	}
	return nil
}

// exchange keeps leadership balanced when node "to" takes over group g. In return, g's current preferred leader takes over one of that
// node's groups, an unpinned one if possible.
func (ga *groupAdmin) exchange(ctx context.Context, g GroupInfo, to string) error {
	if _, known := ga.local.Node(g.Preferred); !known {
		return nil // the preferred leader was removed from the cluster
	}
	var given GroupInfo
	for _, other := range ga.local.Groups() {
		if other.ID != g.ID && other.Preferred == to && other.Size == g.Size && slices.Contains(other.Target, g.Preferred) &&
			(given.ID == 0 || (given.Chosen && !other.Chosen)) {
			given = other
		}
	}
	if given.ID == 0 {
		return ErrNoExchange
	}
	return ga.retarget(ctx, given, given.Target, g.Preferred, false)
}

// retarget sets a group's target replicas and preferred leader. It has no effect if the target replicas have changed since g was read. If
// chosen is true, the leader is pinned on behalf of an operator.
func (ga *groupAdmin) retarget(ctx context.Context, g GroupInfo, target []string, preferred string, chosen bool) error {
	err := ga.proposer.change(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_SetTarget{
		SetTarget: &pb.MetaSetTarget{Group: g.ID, From: g.Target, Target: target, Preferred: preferred, Chosen: chosen}}})
	if err != nil {
		return fmt.Errorf("set the replicas of queue group %d: %w", g.ID, err)
	}
	if now, _ := ga.local.Group(g.ID); !slices.Equal(now.Target, target) || now.Preferred != preferred {
		return errChanged
	}
	return nil
}

// named looks up a node by name, and prefers a running node if several match. The boolean reports whether the node can accept
// a replica.
func (ga *groupAdmin) named(name string) (id string, open bool, err error) {
	alive := ga.cfg.living()
	for _, n := range ga.local.Nodes() {
		if n.Name == name && !open {
			id, open = n.ID, alive[n.ID] && !n.closed()
		}
	}
	if id == "" {
		return "", false, fmt.Errorf("node %s: %w", name, ErrNotFound)
	}
	return id, open, nil
}

// living returns the set of running nodes, including this node.
func (c *Config) living() map[string]bool {
	alive := map[string]bool{c.Self.ID: true}
	for _, mem := range c.Members() {
		alive[mem.ID] = alive[mem.ID] || mem.Alive
	}
	return alive
}

// placeable returns this node's view of all nodes, with their replica counts.
func (ga *groupAdmin) placeable() (nodes []placement.Node) {
	alive := ga.cfg.living()
	ga.fsm.view(func(s *state) { nodes = placeable(s.sortedNodes(), s.sortedGroups(), alive) })
	return nodes
}
