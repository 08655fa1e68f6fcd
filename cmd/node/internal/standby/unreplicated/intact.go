package unreplicated

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/lineage"
	"github.com/warrenmq/warren/internal/standby/pair"
)

// standbyCopy describes what a cluster had copied when it was fenced as a standby. The fields are those of pair.Progress.
type standbyCopy struct {
	RecoveryEpochs map[uint64]uint64        `json:"recovery_epochs"`
	History        map[uint64]lineage.Point `json:"history"`
	LostRetained   uint64                   `json:"lost_retained"`
}

// copyOf returns nil if the cluster has served clients, or has no history because its primary was below level 6.
func copyOf(s *pair.State) *standbyCopy {
	if p := &s.Progress; s.NeverServed() && len(p.History) > 0 {
		return &standbyCopy{p.RecoveryEpochs, p.History, p.LostRetained}
	}
	return nil
}

// isIntact reports whether this cluster has lost nothing that its standby has copied: it was not recovered by force, has not returned
// from a copy of its disks, and has no lost messages. Only a round would have told the standby, and the link may have been down since.
func (s Server) isIntact(ctx context.Context, c *standbyCopy) (bool, error) {
	epochs, _ := s.Unlisted()
	maps.Copy(epochs, s.RecoveryEpochs())
	epochs[0] = s.Meta.RecoveryEpoch()
	maps.DeleteFunc(epochs, func(group, epoch uint64) bool { // a new group matters only if it was recovered
		_, known := c.RecoveryEpochs[group]
		return !known && epoch == 0
	})
	if _, contained := s.Meta.Lineage(c.History[0]); !contained || !maps.Equal(epochs, c.RecoveryEpochs) {
		return false, nil
	}
	lostRetained, errLost := new(atomic.Uint64), errors.New("the group has lost data")
	err := round.Each(s.groupsInUse(), maxInspections, func(_ int, group uint64) error {
		status, cut, err := Inspect(ctx, s.Groups, group, c.History[group])
		if err != nil {
			return fmt.Errorf("compare the history of queue group %d with the standby's copy: %w", group, err)
		}
		if lostRetained.Add(status.LostRetained); cut.OtherHistory || status.LostQueues > 0 {
			return errLost
		}
		return nil
	})
	if errors.Is(err, errLost) {
		return false, nil
	}
	return err == nil && lostRetained.Load() == c.LostRetained, err
}

// CheckOnlyCopies withdraws NothingToSave if one of the groups in use has thawed since the last round. The meta group cannot tell, because
// it may have gone back to before a promotion.
func (c *Copied) CheckOnlyCopies(ctx context.Context, status StatusFunc, groups []uint64) error {
	for i := 0; c.NothingToSave && i < len(groups); i++ {
		s, err := status(ctx, groups[i], math.MaxUint64) // no queue has changed after that index
		if err != nil {
			return unreachable(groups[i], err)
		}
		c.NothingToSave = s.History != "" || s.Level < level.Seventh
	}
	return nil
}

// Inspect takes the first two steps of a round, which sends nothing.
func Inspect(ctx context.Context, groups Groups, group uint64, copied lineage.Point) (round.GroupStatus, round.Cut, error) {
	capture, err := groups.Start(ctx, group, math.MaxUint64) // no queue has changed after that index
	if err != nil {
		return round.GroupStatus{}, round.Cut{}, err
	}
	defer capture.Close()
	status := capture.Started()
	cut, err := capture.Cut(ctx, copied)
	return status, cut, err
}
