package placement

import "slices"

const (
	unevenness = 0.1 // tolerated deviation from an even share of the queues, as a fraction
	few        = 8   // an imbalance of up to this many queues is always tolerated, to avoid moving queues away from their clients
)

// Exchange finds two groups that should swap preferred leaders, so that all nodes lead a similar number of queues. It skips pinned groups,
// and pairs of leaders whose queue counts differ by no more than the tolerance.
//
// A swap must reduce the sum of the nodes' squared queue counts by more than the tolerance. Repeated swapping therefore terminates, and
// adding or deleting a few queues never reverses a swap.
func Exchange(nodes []Node, groups []Group) (more, less uint64, ok bool) {
	leads, total := make(map[string]int), 0
	for _, n := range nodes {
		if !n.Closed {
			leads[n.ID] = 0
		}
	}
	groups = slices.DeleteFunc(slices.Clone(groups), func(g Group) bool {
		_, open := leads[g.Preferred]
		return !open
	})
	for _, g := range groups {
		leads[g.Preferred] += g.Queues
		total += g.Queues
	}
	if len(leads) == 0 {
		return 0, 0, false
	}
	slack := max(few, unevenness*float64(total)/float64(len(leads)))
	best, moves := 0, 0
	for _, a := range groups {
		for _, b := range groups {
			between, shift := leads[a.Preferred]-leads[b.Preferred], a.Queues-b.Queues
			gain := shift * (between - shift)
			if a.Chosen || b.Chosen || shift <= 0 || float64(between) <= slack || float64(gain) < slack*slack || gain < best {
				continue
			}
			copies := 0 // number of new replicas that this swap needs; fewer is better
			if !slices.Contains(a.Replicas, b.Preferred) {
				copies++
			}
			if !slices.Contains(b.Replicas, a.Preferred) {
				copies++
			}
			if gain > best || copies < moves {
				more, less, ok, best, moves = a.ID, b.ID, true, gain, copies
			}
		}
	}
	return more, less, ok
}
