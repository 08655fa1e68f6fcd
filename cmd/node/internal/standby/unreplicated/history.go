package unreplicated

import (
	"context"
	"fmt"

	"github.com/warrenmq/warren/internal/lineage"
	"github.com/warrenmq/warren/internal/standby/round"
)

// PositionsAtFunc is round.Groups.PositionsAt.
type PositionsAtFunc func(ctx context.Context, group uint64, copied lineage.Point) ([]round.QueuePosition, error)

// LimitToSharedHistory lowers the positions of the queues in the given groups, which must be frozen. If this cluster was started from an
// earlier copy of its disks, it has used numbers again that the new primary has for other messages. Otherwise nothing changes.
func (c *Copied) LimitToSharedHistory(ctx context.Context, positionsAt PositionsAtFunc, groups []uint64) error {
	if len(c.history) == 0 { // the pair was below level 6
		return nil
	}
	for _, group := range groups {
		copied, known := c.history[group]
		if known && copied == (lineage.Point{}) { // the group was below level 6
			continue
		}
		limits, err := positionsAt(ctx, group, copied)
		if err != nil {
			return fmt.Errorf("compare the history of queue group %d with the new primary's copy: %w", group, err)
		}
		for _, limit := range limits {
			p, copied := c.Positions[limit.Queue]
			if copied && (limit.Next < p.Next || limit.Scheduled < p.Scheduled || limit.DeadLetter < p.DeadLetter) {
				p.Next, p.Scheduled, p.DeadLetter = min(p.Next, limit.Next), min(p.Scheduled, limit.Scheduled), min(p.DeadLetter, limit.DeadLetter)
				c.Positions[limit.Queue], c.lowered = p, c.lowered+p.Next
			}
		}
	}
	return nil
}
