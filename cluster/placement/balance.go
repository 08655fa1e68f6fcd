package placement

import (
	"cmp"
	"slices"
)

// Group describes the placement of a queue group.
type Group struct {
	ID        uint64
	Replicas  []string
	Preferred string // the preferred leader, whose replica is never moved
	Queues    int    // number of queues in the group
	Chosen    bool   // whether an operator has pinned the preferred leader
}

// Move describes the move of a group's replica from one node to another.
type Move struct {
	Group    uint64
	From, To string
}

// gain measures how much moving a replica would improve the placement.
type gain struct {
	zones int // improvement in the group's spread over zones
	load  int // the source node's replica count minus the destination's replica count
}

// Balance returns the best single replica move, or false if no move helps. It ignores Closed nodes. It prefers a move that spreads a group
// over more zones. Failing that, it moves a replica to a node that has at least two fewer, without reducing the zone spread. Each move
// reduces the total imbalance, so repeated calls eventually return false.
func Balance(nodes []Node, groups []Group) (best Move, ok bool) {
	byID := make(map[string]Node, len(nodes))
	for _, n := range nodes {
		byID[n.ID] = n
	}
	var most gain
	for _, g := range groups {
		inZone := make(map[string]int)
		for _, id := range g.Replicas {
			inZone[byID[id].Zone]++
		}
		for _, id := range g.Replicas {
			from, known := byID[id]
			if !known || from.Closed || id == g.Preferred {
				continue
			}
			for _, to := range nodes {
				if to.Closed || slices.Contains(g.Replicas, to.ID) {
					continue
				}
				this := gain{load: from.Load - to.Load}
				if from.Zone != to.Zone {
					this.zones = inZone[from.Zone] - inZone[to.Zone] - 1
				}
				if this.zones < 0 || (this.zones == 0 && this.load < 2) {
					continue
				}
				m := Move{g.ID, id, to.ID}
				if !ok || cmp.Or(
					cmp.Compare(most.zones, this.zones), cmp.Compare(most.load, this.load),
					cmp.Compare(m.Group, best.Group), cmp.Compare(m.From, best.From), cmp.Compare(m.To, best.To),
				) < 0 {
					best, most, ok = m, this, true
				}
			}
		}
	}
	return best, ok
}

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
