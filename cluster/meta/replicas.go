package meta

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/warrenmq/warren/cluster/placement"
	pb "github.com/warrenmq/warren/proto"
)

// What operators want of a group's replicas. It is decided by the same command as what the meta
// leader wants; the group's own leader carries it out.

var (
	// ErrNotRunning says that a node can take no replica now.
	ErrNotRunning = errors.New("the node is down or in maintenance mode")
	// ErrTooMany says that a group has as many replicas as it may.
	ErrTooMany = fmt.Errorf("a queue group can have at most %d replicas", MaxReplicas)
	// ErrNoOther says that a group would have fewer replicas than it should.
	ErrNoOther = errors.New("no other node is available to take over the replica")
	// ErrNoExchange says that one node would lead more groups than its share.
	ErrNoExchange = errors.New("cannot keep leaders balanced: the target node leads no queue group that it can swap with the current leader")

	errChanged = errors.New("the queue group's replicas were changed by a concurrent operation; try again")
)

// AddReplica gives a group one more replica, on the node of that name. It stays until it is removed,
// though balancing may move it.
func (m *Meta) AddReplica(ctx context.Context, group uint64, name string) error {
	g, err := m.existing(group)
	if err != nil {
		return err
	}
	id, open, err := m.named(name)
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
	return m.retarget(ctx, g, append(slices.Clone(g.Target), id), g.Preferred, false)
}

// GrowGroup gives a group replicas until it has count, or one on each node that takes any. Where they go is chosen as for
// new groups.
func (m *Meta) GrowGroup(ctx context.Context, group uint64, count int) error {
	g, err := m.existing(group)
	if err != nil {
		return err
	}
	target := placement.Choose(m.placeable(), g.Target, min(count, MaxReplicas))
	if len(target) == len(g.Target) {
		return nil
	}
	return m.retarget(ctx, g, target, g.Preferred, false)
}

// RemoveReplica takes a group's replica from the node of that name. Another node gets one in its
// place, unless the group has more than it should.
func (m *Meta) RemoveReplica(ctx context.Context, group uint64, name string) error {
	g, err := m.existing(group)
	if err != nil {
		return err
	}
	id, _, err := m.named(name)
	if err != nil || !slices.Contains(g.Target, id) {
		return err
	}
	target, ok := placement.Without(m.placeable(), g.Target, id, g.Size)
	if !ok {
		return fmt.Errorf("%s: %w", name, ErrNoOther)
	}
	preferred := g.Preferred
	if preferred == id {
		preferred = target[0] // leaders are spread again by and by where there is nothing to exchange
		for _, to := range target {
			err := m.exchange(ctx, g, to)
			if err == nil {
				preferred = to
				break
			}
			if !errors.Is(err, ErrNoExchange) {
				return err
			}
		}
	}
	return m.retarget(ctx, g, target, preferred, false)
}

// Lead lets the node of that name, which has a replica of the group, lead it from now on, whatever the balance of
// queues. The node that did so gets a group in exchange, since each leads its share.
func (m *Meta) Lead(ctx context.Context, group uint64, name string) error {
	g, err := m.existing(group)
	if err != nil {
		return err
	}
	id, open, err := m.named(name)
	switch {
	case err != nil:
		return err
	case g.Preferred == id:
		return m.retarget(ctx, g, g.Target, id, true)
	case !slices.Contains(g.Replicas, id) || !slices.Contains(g.Target, id):
		return fmt.Errorf("node %s has no replica of the queue group: %w", name, ErrNotFound)
	case !open:
		return fmt.Errorf("%s: %w", name, ErrNotRunning)
	}
	if err := m.exchange(ctx, g, id); err != nil {
		return err
	}
	return m.retarget(ctx, g, g.Target, id, true)
}

// Rebalance ends operators' choices of leaders: all groups count for the balance again.
func (m *Meta) Rebalance(ctx context.Context) error {
	if !slices.ContainsFunc(m.Groups(), func(g GroupInfo) bool { return g.Chosen }) {
		return nil
	}
	if err := m.change(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_Rebalance{Rebalance: true}}); err != nil {
		return fmt.Errorf("clear the manually chosen leaders: %w", err)
	}
	return nil
}

// exchange gives g's preferred leader another group, taken from the node to. It prefers a group whose leader no
// operator has chosen.
func (m *Meta) exchange(ctx context.Context, g GroupInfo, to string) error {
	if _, known := m.Node(g.Preferred); !known {
		return nil // it is forgotten
	}
	var given GroupInfo
	for _, other := range m.Groups() {
		if other.ID != g.ID && other.Preferred == to && other.Size == g.Size && slices.Contains(other.Target, g.Preferred) &&
			(given.ID == 0 || (given.Chosen && !other.Chosen)) {
			given = other
		}
	}
	if given.ID == 0 {
		return ErrNoExchange
	}
	return m.retarget(ctx, given, given.Target, g.Preferred, false)
}

// retarget says what a group shall have, unless somebody else has said so since g was looked up. chosen: an operator
// wants the preferred node to lead it.
func (m *Meta) retarget(ctx context.Context, g GroupInfo, target []string, preferred string, chosen bool) error {
	err := m.change(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_SetTarget{
		SetTarget: &pb.MetaSetTarget{Group: g.ID, From: g.Target, Target: target, Preferred: preferred, Chosen: chosen}}})
	if err != nil {
		return fmt.Errorf("set the replicas of queue group %d: %w", g.ID, err)
	}
	if now, _ := m.Group(g.ID); !slices.Equal(now.Target, target) || now.Preferred != preferred {
		return errChanged
	}
	return nil
}

// named finds a node by its name, the one that runs if there are several; open says whether it may
// take a replica.
func (m *Meta) named(name string) (id string, open bool, err error) {
	alive := m.living()
	for _, n := range m.Nodes() {
		if n.Name == name && !open {
			id, open = n.ID, alive[n.ID] && !n.Drained
		}
	}
	if id == "" {
		return "", false, fmt.Errorf("node %s: %w", name, ErrNotFound)
	}
	return id, open, nil
}

func (m *Meta) living() map[string]bool {
	alive := map[string]bool{m.cfg.Self.ID: true}
	for _, mem := range m.cfg.Members() {
		alive[mem.ID] = alive[mem.ID] || mem.Alive
	}
	return alive
}

// placeable are the nodes as this one sees them, with what they hold.
func (m *Meta) placeable() (nodes []placement.Node) {
	alive := m.living()
	m.fsm.view(func(s *state) { nodes = placeable(s.sortedNodes(), s.sortedGroups(), alive) })
	return nodes
}
