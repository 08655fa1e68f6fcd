package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cluster/roster"
	"github.com/warrenmq/warren/cluster/security"
	"github.com/warrenmq/warren/cmd/node/internal/maintenance"
	"github.com/warrenmq/warren/cmd/node/internal/nodestate"
	"github.com/warrenmq/warren/cmd/node/internal/view"
	"github.com/warrenmq/warren/internal/wait"
)

// Nodes implements management.Nodes.
type Nodes struct {
	*view.View
	Name         string
	Meta         *meta.Meta
	Roster       *roster.Roster
	NewGroups    *NewGroups
	MaintainSelf func(ctx context.Context, drained bool) error
}

// Self is this node's name.
func (n Nodes) Self() string { return n.Name }

// Maintain drains or revives a node, which must be running.
func (n Nodes) Maintain(ctx context.Context, name string, drained bool) error {
	if name == n.Name {
		return n.MaintainSelf(ctx, drained)
	}
	others := n.Others()
	i := slices.IndexFunc(others, func(id string) bool { return security.NodeName(id) == name })
	if i < 0 {
		return fmt.Errorf("node %s is not running or is unreachable from this node", name)
	}
	return n.Roster.MaintainNode(ctx, others[i], drained)
}

// ForgetNode waits for gossip to report a node as down: up to stopWait if the node is known to be stopping, and otherwise up to
// stopNoticeWait, because that notice may still be on its way.
const (
	stopWait       = 7 * time.Second
	stopNoticeWait = 2 * time.Second
)

// mayBeStopping reports whether gossip lists another node as running, and it is still worth waiting for that to change.
func (n Nodes) mayBeStopping(name string, waited time.Duration) bool {
	return name != n.Name && slices.ContainsFunc(n.MetaMembers(), func(m meta.Member) bool {
		stopping := m.Ended || n.Announced(m.ID, nodestate.FlagShuttingDown)
		return m.Name == name && m.Alive && (waited < stopNoticeWait || (stopping && waited < stopWait))
	})
}

// ForgetNode removes a node that is down. A script may call it right after stopping the node, so it first waits for a stop in progress.
func (n Nodes) ForgetNode(ctx context.Context, name string, force bool) error {
	for began := time.Now(); !force && n.mayBeStopping(name, time.Since(began)); {
		if !wait.Sleep(ctx, 50*time.Millisecond) {
			return ctx.Err()
		}
	}
	err := n.Meta.Forget(ctx, name, force)
	switch {
	case errors.Is(err, meta.ErrAlive):
		return fmt.Errorf("%w: %w", err, management.ErrNodeRunning)
	case errors.Is(err, meta.ErrNeeded):
		return fmt.Errorf("%w: %w", err, management.ErrNeeded)
	}
	return err
}

// ForgetReplaced implements management.Config.ForgetReplaced.
func (n Nodes) ForgetReplaced(ctx context.Context, name string, force bool) (int, error) {
	removed, err := n.Meta.ForgetReplaced(ctx, name, force)
	if errors.Is(err, meta.ErrNeeded) {
		err = management.ErrNeeded
	}
	return removed, err
}

// CheckForget is the dry run of ForgetNode or ForgetReplaced, so dryrun.Active must hold for ctx.
func (n Nodes) CheckForget(ctx context.Context, name string, replaced, force bool) error {
	if replaced {
		_, err := n.ForgetReplaced(ctx, name, force)
		return err
	}
	return cmp.Or(n.ForgetNode(ctx, name, force), n.Meta.Current(ctx))
}

// Groups returns the placement of the queue groups, using node names instead of ServerIDs.
func (n Nodes) Groups() (list []management.GroupPlan) {
	inUse := n.Meta.GroupsInUse()
	for _, g := range n.Meta.Groups() {
		plan := management.GroupPlan{ID: g.ID, Preferred: security.NodeName(g.Preferred), Chosen: g.Chosen, Size: max(g.Size, len(g.Target))}
		plan.MinSize, plan.BelowDefault, plan.New = g.Size, plan.Size < n.Meta.Replicas(), n.NewGroups.has(g.ID)
		plan.OnDemand, plan.InUse = g.Size != n.Meta.Replicas(), slices.ContainsFunc(inUse, func(u meta.GroupInfo) bool { return u.ID == g.ID })
		for _, id := range g.Replicas {
			plan.Replicas = append(plan.Replicas, security.NodeName(id))
			if n.Meta.Replaced(id) {
				plan.Replaced = append(plan.Replaced, security.NodeName(id))
				if _, registered := n.Meta.Node(id); registered {
					plan.Awaited = append(plan.Awaited, security.NodeName(id))
				}
			}
		}
		for _, id := range g.Target {
			plan.Target = append(plan.Target, security.NodeName(id))
		}
		slices.Sort(plan.Replicas)
		list = append(list, plan)
	}
	return list
}

// Retirements implements management.Retirements.
type Retirements struct {
	Meta *meta.Meta
	Self *maintenance.Retirement
}

// Retire starts the removal of a node.
func (r Retirements) Retire(ctx context.Context, node string, deleteNonDurable bool) error {
	return retirementError(r.Meta.Retire(ctx, node, deleteNonDurable))
}

// CancelRetirement keeps a node in the cluster.
func (r Retirements) CancelRetirement(ctx context.Context, node string) error {
	return retirementError(r.Meta.CancelRetirement(ctx, node))
}

// Retirement reports on the removal of a node. A removed node may be named in any form that was valid while it was a member.
func (r Retirements) Retirement(ctx context.Context, node string) (management.Retirement, error) {
	p, err := r.Meta.Retirement(ctx, node)
	for _, id := range slices.Backward(r.Meta.Forgotten()) {
		if name := security.NodeName(id); errors.Is(err, meta.ErrNotFound) && management.MatchesNodeName(name, node) {
			node = name
			p, err = r.Meta.Retirement(ctx, node)
		}
	}
	return management.Retirement{
		Node: node, ServerID: p.ID, Started: p.Started, Replicas: p.Replicas, Voter: p.Voter, Obstacle: p.Obstacle,
		Running: p.Running, Rebuilding: p.Rebuilding, Voting: p.Voting, DeleteNonDurable: p.DeleteNonDurable,
	}, retirementError(err)
}

// PostponeExit delays the end of this node's own removal, or lifts the delay.
func (r Retirements) PostponeExit(postpone bool) { r.Self.PostponeExit(postpone) }

func retirementError(err error) error {
	switch {
	case errors.Is(err, meta.ErrNotFound):
		return management.ErrUnknownNode
	case errors.Is(err, meta.ErrCannotRetire):
		return fmt.Errorf("%w (%w)", err, management.ErrNotRemoved)
	}
	return err
}
