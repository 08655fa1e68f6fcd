package plan

import (
	"cmp"
	"slices"
)

// packable is the load below which a group takes part in packing. Busier groups are left alone, or Next would separate their queues again.
const packable = 0.1

// PackReason is the reason of every move of Pack.
const PackReason = "an operator has asked to pack the queues"

// Pack returns the moves that gather each node's queues in as few groups as possible, with at most limit queues in each. Every queue keeps
// its leader and its number of replicas.
func Pack(groups []Group, limit int) (moves []Move) {
	groups = slices.DeleteFunc(slices.Clone(groups), func(g Group) bool { return g.Closed || g.High >= packable })
	slices.SortFunc(groups, func(a, b Group) int { return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.ID, b.ID)) })
	receives := make(map[int]bool)
	for i := len(groups) - 1; i > 0; i-- { // empty the smallest group into the largest ones
		from := &groups[i]
		if receives[i] {
			continue
		}
		var drain []Move
		counts := make(map[int]int)
		queues := slices.DeleteFunc(slices.Clone(from.Queues), func(q Queue) bool { return q.Fixed })
		for j, to := range groups[:i] {
			if to.Node != from.Node || to.Replicas != from.Replicas {
				continue
			}
			for ; to.Count+counts[j] < limit && len(drain) < len(queues); counts[j]++ {
				drain = append(drain, Move{queues[len(drain)].ID, to.ID, PackReason})
			}
		}
		if len(drain) < len(queues) { // the group would stay in use, so its moves would gain nothing
			continue
		}
		for j, added := range counts {
			groups[j].Count, receives[j] = groups[j].Count+added, true
		}
		moves = append(moves, drain...)
	}
	return moves
}
