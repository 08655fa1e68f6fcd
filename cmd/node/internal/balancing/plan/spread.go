package plan

import (
	"cmp"
	"math"
	"slices"

	"github.com/warrenmq/warren/broker/queue"
)

// SpreadReason is the reason of every move of Spread.
const SpreadReason = "an operator has asked to rebalance the queues"

// Rank orders the groups that could take a queue, and the lowest is best. As for a new queue, that is the fullest group with fewer than
// limit queues, or else the emptiest. Reserved groups come last.
func Rank(count, limit int, reserved bool) int {
	switch {
	case reserved:
		return math.MaxInt32/2 + count
	case count < limit:
		return -count
	}
	return count
}

// spreadNode is a node's share of the queues that Spread evens out.
type spreadNode struct {
	queues int
	groups []*Group
}

// Spread returns the moves after which the nodes lead equal numbers of the listed queues, as far as the queues can move. Every queue keeps
// its number of replicas. Small queues move first, and those that sizes omits move last.
func Spread(groups []Group, limit int, sizes map[queue.ID]uint64) (moves []Move) {
	var nodes []*spreadNode
	byName := make(map[string]*spreadNode)
	for _, g := range groups {
		if byName[g.Node] == nil {
			nodes = append(nodes, new(spreadNode))
			byName[g.Node] = nodes[len(nodes)-1]
		}
		n := byName[g.Node]
		n.queues, n.groups = n.queues+len(g.Queues), append(n.groups, &g)
		g.Queues = slices.DeleteFunc(slices.Clone(g.Queues), func(q Queue) bool { return q.Fixed })
		for i, q := range g.Queues {
			bytes, known := sizes[q.ID]
			if g.Queues[i].Bytes = bytes; !known {
				g.Queues[i].Bytes = math.MaxUint64
			}
		}
		slices.SortStableFunc(g.Queues, func(a, b Queue) int { return cmp.Compare(b.Bytes, a.Bytes) })
	}
next:
	for {
		slices.SortStableFunc(nodes, func(a, b *spreadNode) int { return cmp.Compare(a.queues, b.queues) })
		for _, from := range slices.Backward(nodes) {
			for _, to := range nodes {
				if m, ok := from.give(to, limit); ok {
					moves = append(moves, m)
					continue next
				}
			}
		}
		return moves
	}
}

// give passes its smallest movable queue to another node, if that makes their shares more even.
func (n *spreadNode) give(other *spreadNode, limit int) (Move, bool) {
	if n.queues < other.queues+2 {
		return Move{}, false
	}
	sources := slices.DeleteFunc(slices.Clone(n.groups), func(g *Group) bool { return len(g.Queues) == 0 })
	slices.SortStableFunc(sources, func(a, b *Group) int {
		return cmp.Compare(a.Queues[len(a.Queues)-1].Bytes, b.Queues[len(b.Queues)-1].Bytes)
	})
	for _, from := range sources {
		q, room := from.Queues[len(from.Queues)-1], limit
		if q.Alone {
			room = 0
		}
		var best *Group
		for _, to := range other.groups {
			if !to.Closed && to.Replicas.Keeps(from.Replicas) && (best == nil || Rank(to.Count, room, to.Reserved) < Rank(best.Count, room, best.Reserved)) {
				best = to
			}
		}
		if best != nil {
			from.Queues, n.queues, other.queues, best.Count = from.Queues[:len(from.Queues)-1], n.queues-1, other.queues+1, best.Count+1
			return Move{q.ID, best.ID, SpreadReason}, true
		}
	}
	return Move{}, false
}

// Keeps reports whether a queue keeps its replicas if it moves to this group from another.
func (r Replicas) Keeps(from Replicas) bool {
	return r.Count() == from.Count() && r.Requested >= from.Requested && r.Placed >= from.Placed
}
