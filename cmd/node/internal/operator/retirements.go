package operator

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cluster/security"
	"github.com/warrenmq/warren/cmd/node/internal/maintenance"
)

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
