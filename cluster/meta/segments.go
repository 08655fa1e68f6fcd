package meta

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/cluster/peer"
)

// segmentGapsTimeout limits a query for a replica's missing segment files. The queried node may have to ask all other nodes.
const segmentGapsTimeout = 20 * time.Second

// segmentGaps asks a node which segment files its replica lacks. Below level 4, there are no such files.
func (gr *groupRecovery) segmentGaps(ctx context.Context, serverID string, group uint64) (peer.SegmentGaps, error) {
	if gr.cfg.SegmentGaps == nil || gr.local.Level() < level.Fourth {
		return peer.SegmentGaps{}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, segmentGapsTimeout)
	defer cancel()
	gaps, err := gr.cfg.SegmentGaps(ctx, serverID, group)
	if err != nil {
		return gaps, fmt.Errorf("node %s did not report the segment files of queue group %d: %w", serverID, group, err)
	}
	return gaps, nil
}

// considerSegments completes a recovery plan. Of the candidates, whose logs are equally long, it chooses the one that lacks the fewest
// segment files. A longer log always wins over more files, because the source fetches files from the other survivors before they discard
// their replicas.
func (gr *groupRecovery) considerSegments(ctx context.Context, r Remains, candidates []string) (Remains, error) {
	for i, id := range candidates {
		gaps, err := gr.segmentGaps(ctx, id, r.Group)
		if err != nil {
			return r, err
		}
		if i == 0 || gaps.Missing < r.Segments.Missing {
			r.Heir, r.Segments = id, gaps
		}
	}
	return r, nil
}

// neededForSegments returns the groups for which the given server may hold the last intact copy of a segment file. A group also counts if
// none of its other running replicas can tell.
func (gr *groupRecovery) neededForSegments(ctx context.Context, groups []GroupInfo, id string, alive map[string]bool) (ids []uint64) {
	for _, g := range groups {
		if !slices.Contains(g.Replicas, id) {
			continue
		}
		dispensable := slices.ContainsFunc(g.Replicas, func(other string) bool {
			if other == id || !alive[other] {
				return false
			}
			gaps, err := gr.segmentGaps(ctx, other, g.ID)
			return err == nil && gaps.Unavailable == 0
		})
		if !dispensable {
			ids = append(ids, g.ID)
		}
	}
	return ids
}
