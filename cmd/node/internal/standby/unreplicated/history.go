package unreplicated

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/lineage"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/wait"
)

// PositionsAtFunc is round.Groups.PositionsAt.
type PositionsAtFunc func(ctx context.Context, group uint64, copied lineage.Point) ([]round.QueuePosition, error)

// compareTimeout limits the retries of LimitIfDiverged.
const compareTimeout = 15 * time.Second

// ExcuseEmptyGroups lets LimitIfDiverged do without a group that is empty and does not respond, or was removed. If the meta group has gone
// back in time, a group can look empty although it is not, so nothing is excused. Another group may then hold the retained messages.
func (c *Copied) ExcuseEmptyGroups(meta Meta, empty func(group uint64) bool) {
	_, contained := meta.Lineage(c.history[0])
	if !contained {
		c.retained.Index = 0
	}
	c.dispensable = make(map[uint64]bool)
	for group := range c.history {
		c.dispensable[group] = contained && empty(group)
	}
}

// LimitIfDiverged calls LimitToSharedHistory, unless the existing groups have all history that was copied. In that case the call could only
// add duplicates, because the messages of a queue that has moved since look like new ones. moved says whether any of the queues has ever
// moved. If so, every group must respond. Otherwise the call is harmless, and a group that is down does not prevent the backup.
func (c *Copied) LimitIfDiverged(ctx context.Context, leaders round.Groups, groups, existing []uint64, moved bool) error {
	diverged, err := c.diverged(ctx, leaders, existing)
	if err != nil && moved {
		retrying, cancel := context.WithTimeout(ctx, compareTimeout)
		defer cancel()
		for err != nil && wait.Sleep(retrying, freezePoll) {
			var again error
			if diverged, again = c.diverged(retrying, leaders, existing); again == nil || retrying.Err() == nil {
				err = again // the timeout would blame whichever group came next
			}
		}
		if err != nil {
			return err
		}
	}
	diverged = diverged || err != nil
	if err := c.dropPositionsAhead(ctx, leaders, groups, diverged); err != nil || !diverged {
		return err
	}
	c.retained.Index = 0 // this cluster may have used the index again
	return c.LimitToSharedHistory(ctx, leaders.PositionsAt, groups)
}

// dropPositionsAhead drops the positions beyond the end of their queues. Copying cannot have led there, so they prove nothing. Below
// level 7, a forced recovery of the standby leaves such positions. If this cluster has gone back in time, only a later recovery epoch counts.
func (c *Copied) dropPositionsAhead(ctx context.Context, leaders round.Groups, groups []uint64, diverged bool) error {
	for _, group := range groups {
		status, err := leaders.Status(ctx, group, 0)
		if err != nil {
			return fmt.Errorf("compare queue group %d with the new primary's copy: %w", group, err)
		}
		for _, own := range status.Positions {
			if next := c.Positions[own.Queue].Next; next > own.Next && (!diverged || own.Next+queue.Distance(own.Next, next) != next) {
				c.drop(own.Queue)
			}
		}
	}
	return nil
}

// diverged reports whether a group lacks history that was copied. It fails only if the groups that respond leave that open.
func (c *Copied) diverged(ctx context.Context, leaders Groups, existing []uint64) (bool, error) {
	groups := slices.DeleteFunc(slices.Sorted(maps.Keys(c.history)), func(group uint64) bool {
		return group == 0 || (c.dispensable[group] && !slices.Contains(existing, group))
	})
	if slices.ContainsFunc(groups, func(group uint64) bool { return !slices.Contains(existing, group) }) {
		return true, nil
	}
	lacks := make([]bool, len(groups))
	err := round.Each(groups, maxInspections, func(i int, group uint64) error {
		_, cut, err := Inspect(ctx, leaders, group, c.history[group])
		if lacks[i] = err == nil && cut.OtherHistory; err == nil || c.dispensable[group] {
			return nil
		}
		return fmt.Errorf("cannot compare the history of queue group %d with the new primary's copy; "+
			"start a majority of its replicas, or force its recovery: %w", group, err)
	})
	if slices.Contains(lacks, true) {
		return true, nil
	}
	return false, err
}

// LimitToSharedHistory lowers the positions of the queues in the given groups, which must be frozen. If this cluster was started from an
// earlier copy of its disks, it has used numbers again that the new primary has for other messages. Otherwise nothing changes.
func (c *Copied) LimitToSharedHistory(ctx context.Context, positionsAt PositionsAtFunc, groups []uint64) error {
	if len(c.history) == 0 { // the pair was below level 6
		return nil
	}
	c.overlaps = make(map[queue.ID]standby.Overlap)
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
				c.overlaps[limit.Queue] = standby.Overlap{Below: p.Next, Scheduled: limit.Scheduled < p.Scheduled}
				p.Next, p.Scheduled, p.DeadLetter = min(p.Next, limit.Next), min(p.Scheduled, limit.Scheduled), min(p.DeadLetter, limit.DeadLetter)
				c.Positions[limit.Queue], c.lowered = p, c.lowered+p.Next
			}
		}
	}
	return nil
}

// MayRepeat reports whether a queue has an Overlap, and was not declared after the last copy of the definitions.
func (c *Copied) MayRepeat(id queue.ID) bool {
	return c.Overlap(id) != standby.Overlap{} && (c.retained.NextQueue == 0 || id < c.retained.NextQueue)
}

// Overlap returns which messages beyond a queue's position the new primary may have received. A queue without a position may have been
// copied, and then deleted or merged into its successor.
func (c *Copied) Overlap(id queue.ID) standby.Overlap {
	if _, known := c.Positions[id]; !known {
		return standby.FullOverlap()
	}
	return c.overlaps[id]
}
