package plan

import (
	"cmp"
	"fmt"
	"slices"
)

// LargeBacklog is the size from which a queue leaves a shared group. A replica that lacks it delays all queues of the group.
const LargeBacklog = 1 << 30

// Burdens returns the reason for each queue of a group that burdens the others, given their sizes. topology.QueueMove.Separated knows the
// reason's first words.
func Burdens(group uint64, bytes map[uint64]float64) map[uint64]string {
	reasons := make(map[uint64]string)
	for id, size := range bytes {
		if size >= LargeBacklog {
			reasons[id] = fmt.Sprintf("queue group %d has other queues, and the queue holds %.1f GiB", group, size/(1<<30))
		}
	}
	return reasons
}

// Separate moves a queue that burdens others to another group of its node. That group has no other queues, or only such ones. It has
// fewer queues than the source even after the move, so the moves end. A saturated source waits, because the copy would not catch up.
// If the node has no such group, or the queue must stay, its neighbors leave instead.
func Separate(groups []Group) (Move, bool) {
	groups = slices.SortedFunc(slices.Values(groups), func(a, b Group) int { return cmp.Or(cmp.Compare(a.Count, b.Count), cmp.Compare(a.ID, b.ID)) })
	for _, from := range slices.Backward(groups) {
		i := slices.IndexFunc(from.Burdens, func(m Move) bool { return m.Reason != "" && from.LeastBacklogged < busyGroup })
		for _, to := range groups {
			if i >= 0 && to.Node == from.Node && to.Replicas == from.Replicas && !to.Closed && to.Count == len(to.Burdens) && to.Count+1 < from.Count {
				return Move{from.Burdens[i].Queue, to.ID, from.Burdens[i].Reason}, true
			}
		}
	}
	for _, from := range groups {
		for _, to := range groups {
			if from.Neighbor != 0 && from.LeastBacklogged < busyGroup && to.canRelieve(&from) && !to.Reserved {
				return Move{from.Neighbor, to.ID, fmt.Sprintf("another queue of queue group %d has a large backlog", from.ID)}, true
			}
		}
	}
	return Move{}, false
}

// WithNewGroups adds a placeholder with ID 0 for each group whose node has no empty group of that size, and may lead another one.
// Creating the group beforehand would not work, because an empty group of a non-default size is removed before it has been measured.
func WithNewGroups(groups []Group) []Group {
	all := slices.Clone(groups)
	for _, g := range groups {
		empty := func(other Group) bool { return other.Count == 0 && other.canRelieve(&g) }
		if g.CanAddGroup && !slices.ContainsFunc(all, empty) {
			all = append(all, Group{Node: g.Node, Replicas: g.Replicas, Closed: g.Closed})
		}
	}
	return all
}

// canRelieve reports whether g is a calm place for the small queues of another group.
func (g *Group) canRelieve(from *Group) bool {
	return g.Node == from.Node && g.Replicas == from.Replicas && !g.Closed && g.MostBacklogged < Quiet && g.High <= roomyGroup && len(g.Burdens) == 0
}
