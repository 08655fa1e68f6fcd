package roles

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/internal/dryrun"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
)

// openTimeout is how long a command waits for the meta leader's steps, beyond any deadline.
const openTimeout = 30 * time.Second

// Status implements standby.Operator. It asks no other node, so it works without a majority once the node has started.
func (r *Roles) Status(context.Context) (standby.Status, error) {
	if !r.cfg.Cluster.Loaded() { // the stored role may be one that the cluster had long ago
		return standby.Status{}, errors.New("this node is starting and does not know its cluster's role yet; " +
			"it needs a majority of its cluster's nodes")
	}
	return r.describe(r.cfg.Store.Get(), nil)
}

func (r *Roles) describe(s pair.State, err error) (standby.Status, error) {
	if err != nil {
		return standby.Status{}, err
	}
	status := standby.Describe(s, r.cfg.Cluster.Now())
	status.KeepsLosses = standby.KeepsLosses(s, r.cfg.Cluster.Level())
	if r.cfg.Leftovers != nil {
		status.Leftovers = r.cfg.Leftovers()
	}
	if r.cfg.Behind != nil {
		status.QueuesBehind = r.cfg.Behind()
	}
	return status, nil
}

// Forget implements standby.Operator.
func (r *Roles) Forget(ctx context.Context) (standby.Status, error) {
	return r.describe(r.update(ctx, func(s *pair.State) (bool, error) {
		changed := s.Role != pair.None || s.Former.Promoted
		err := s.Forget()
		if r.cfg.Cluster.Level() < level.Sixth {
			s.Former = pair.Former{}
		}
		return changed, err
	}))
}

// ForgetFormer implements standby.Operator.
func (r *Roles) ForgetFormer(ctx context.Context) (standby.Status, error) {
	return r.describe(r.update(ctx, func(s *pair.State) (bool, error) {
		promoted := s.Former.Promoted
		if promoted {
			s.Former = pair.Former{}
		}
		return promoted, nil
	}))
}

// Promote implements standby.Operator. Repeating it is harmless until the old primary follows.
func (r *Roles) Promote(ctx context.Context, request standby.PromoteRequest) (standby.Status, error) {
	if !request.Force {
		return standby.Status{}, standby.Invalid("a promotion loses the messages that were not copied yet; " +
			"use switchover if the primary is running, or confirm with --force")
	}
	promoted, err := r.update(ctx, func(s *pair.State) (bool, error) {
		if s.Role == pair.Primary && s.Diverged() {
			return false, nil
		}
		force := s.ForcePromotion
		if request.AllowIncomplete {
			force = s.ForceIncomplete
		}
		err := force(r.cfg.Cluster.Now())
		if err == nil && s.Promotion.FromStandby && r.cfg.Cluster.Level() >= level.Seventh {
			s.Promotion.NextQueue = max(r.cfg.Cluster.LastQueueID()-s.Shift+1, 0)
		}
		return true, err
	})
	if err != nil || dryrun.Active(ctx) {
		return r.describe(promoted, err)
	}
	s, err := r.await(ctx, openTimeout, func(s *pair.State) bool { return !s.Closed || s.Generation != promoted.Generation })
	if err == nil && s.Closed {
		err = standby.Conflict("this cluster was fenced again, because its peer was promoted too; check standby_status on both")
	}
	status, err := r.describe(s, err)
	switch p := promoted.Promotion; {
	case err != nil:
	case p.GivenUp:
		status.RecoveryPointGivenUp = true
	case p.FromStandby && !p.RecoveryPoint.IsZero():
		status.RecoveryPoint = new(p.RecoveryPoint.UTC())
	}
	return status, err
}

// await waits until the meta leader's steps have led to a state that satisfies done.
func (r *Roles) await(ctx context.Context, limit time.Duration, done func(*pair.State) bool) (pair.State, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		s, changed := r.watch()
		if done(&s) {
			return s, r.awaitOpenEverywhere(ctx, &s)
		}
		if !pause(ctx, changed, 0) {
			return s, fmt.Errorf("the role change has begun and continues in the background; check standby_status: %w", ctx.Err())
		}
	}
}

// awaitOpenEverywhere returns when all nodes of a cluster that has opened admit clients. The meta leader's write has reached this node,
// but perhaps not the others, so it writes the state again, which waits for them.
func (r *Roles) awaitOpenEverywhere(ctx context.Context, s *pair.State) error {
	if s.Closed {
		return nil
	}
	if _, err := r.update(ctx, func(*pair.State) (bool, error) { return true, nil }); err != nil {
		return fmt.Errorf("this cluster is the primary, but some of its nodes may not know that yet; check standby_status: %w", err)
	}
	return nil
}
