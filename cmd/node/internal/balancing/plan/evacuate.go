package plan

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// Traffic describes a queue between two measurements.
type Traffic struct {
	Messages      float64 // published and delivered
	Added, Stored float64 // in bytes
}

// Delayed returns the active queues that add little to their group's backlog of entries and are cheap to copy, the busiest first.
func Delayed(queues map[uint64]Traffic) []uint64 {
	most := 0.0
	for _, q := range queues {
		most = max(most, q.Added)
	}
	ids := slices.DeleteFunc(slices.Sorted(maps.Keys(queues)), func(id uint64) bool {
		return queues[id].Messages <= 0 || max(queues[id].Added, queues[id].Stored) >= negligible*most
	})
	slices.SortStableFunc(ids, func(a, b uint64) int { return cmp.Compare(queues[b].Messages, queues[a].Messages) })
	return ids
}

// Evacuate moves a delayed queue out of a group that the disks or the network saturate, to a group of the same node without a backlog.
// The queue that causes the backlog stays, because its copy would compete for the same disks, and would not catch up. limit is as in Rank.
func Evacuate(groups []Group, limit int) (Move, bool) {
	groups = slices.SortedFunc(slices.Values(groups), func(a, b Group) int {
		return cmp.Or(cmp.Compare(Rank(a.Count, limit, a.Reserved), Rank(b.Count, limit, b.Reserved)), cmp.Compare(a.ID, b.ID))
	})
	for _, from := range groups {
		i := slices.IndexFunc(groups, func(to Group) bool { return to.canRelieve(&from) })
		if i >= 0 && from.LeastBacklogged >= busyGroup && len(from.Delayed) > 0 {
			reason := fmt.Sprintf("other queues keep queue group %d waiting for disks or the network %d%% of the time", from.ID, percent(from.LeastBacklogged))
			return Move{from.Delayed[0], groups[i].ID, reason}, true
		}
	}
	return Move{}, false
}
