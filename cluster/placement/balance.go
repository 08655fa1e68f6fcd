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
