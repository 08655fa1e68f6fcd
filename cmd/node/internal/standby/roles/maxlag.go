package roles

import (
	"context"
	"fmt"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
)

// SuspendMaxLag implements standby.Operator. It does not need the standby.
func (r *Roles) SuspendMaxLag(ctx context.Context, suspended bool) (standby.Status, error) {
	return r.describe(r.update(ctx, func(s *pair.State) (bool, error) {
		changed, err := s.SuspendMaxLag(suspended)
		if tooOld := level.Require("suspending max-lag", level.Sixth, r.cfg.Cluster.Level()); changed && tooOld != nil {
			return false, fmt.Errorf("%w; until then, only forget_standby unblocks the publishers without the standby, and it ends fencing", tooOld)
		}
		return changed, err
	}))
}
