package placement

import (
	"cmp"
	"slices"

	"github.com/warrenmq/warren/internal/xslices"
)

// Mobility says how Spread may change the leader of a group.
type Mobility int

const (
	// Fixed groups keep their leader. Their queues still count toward that leader's load.
	Fixed Mobility = iota
	// Swappable groups change leaders only by swapping with each other, so each node leads a constant number of them. The new leader need
	// not hold a replica yet.
	Swappable
	// AmongReplicas lets a group's leadership move to any node with a replica. No swap is needed.
	AmongReplicas
)

// Leadership describes a group as input to Spread.
type Leadership struct {
	Leader   string   // current leader; must be one of the nodes passed to Spread
	Replicas []string // nodes with a replica, which can lead without copying data
	Selected int      // number of queues selected for balancing
	Queues   int      // total number of queues; a leader change interrupts all of them
	Mobility Mobility
}

const (
	// searchSteps limits the steps of the exhaustive search, whose cost grows exponentially with the number of groups.
	searchSteps = 200_000
	// copyCost is the cost of copying one replica, relative to a leadership transfer.
	copyCost = 1000
)

// Spread returns a leader for each group. It distributes the selected queues as evenly as possible without splitting groups. To do so, it
// minimizes the sum of the squared node loads. In a tie, it prefers to copy fewer replicas and to interrupt fewer queues. Leaders change
// only if the result is better balanced than the current assignment.
//
// If the search exceeds searchSteps, Spread returns the best result so far. No single move or swap can improve that result.
func Spread(nodes []string, groups []Leadership) []string {
	at := xslices.Map(groups, func(g Leadership) int { return slices.Index(nodes, g.Leader) })
	s := spread{nodes: nodes, groups: groups, at: at}
	s.improve()
	s.search()
	s.improve()
	return xslices.Map(s.at, func(node int) string { return nodes[node] })
}

// spread is an assignment of groups to nodes. Both are addressed by index.
type spread struct {
	nodes  []string
	groups []Leadership
	at     []int // index of the node assigned to each group
}

func (s *spread) loads() []int {
	loads := make([]int, len(s.nodes))
	for i, g := range s.groups {
		loads[s.at[i]] += g.Selected
	}
	return loads
}

func (s *spread) hasReplica(group, node int) bool {
	return slices.Contains(s.groups[group].Replicas, s.nodes[node])
}

// cost estimates the disruption caused by moving the group's leadership to the node.
func (s *spread) cost(group, node int) int {
	g := &s.groups[group]
	switch {
	case g.Leader == s.nodes[node]:
		return 0
	case s.hasReplica(group, node):
		return 1 + g.Queues
	}
	return copyCost * (1 + g.Queues)
}

// change describes the move of a group to a node. In a swap, a second group moves in the opposite direction.
type change struct {
	group, to, other int // move the group to node "to"; "other" is the group that it swaps with, or negative for a plain move
	squares, cost    int // the resulting change in the sum of squared loads, and in the cost
}

// improve repeatedly applies the best single move or swap. It stops when no change improves the balance or lowers the cost.
func (s *spread) improve() {
	for {
		loads := s.loads()
		var best change
		consider := func(group, to, other int) {
			from := s.at[group]
			c := change{group: group, to: to, other: other, cost: s.cost(group, to) - s.cost(group, from)}
			shift := s.groups[group].Selected
			if other >= 0 {
				shift -= s.groups[other].Selected
				c.cost += s.cost(other, from) - s.cost(other, to)
			}
			c.squares = 2 * shift * (shift - loads[from] + loads[to])
			if to != from && cmp.Or(cmp.Compare(c.squares, best.squares), cmp.Compare(c.cost, best.cost)) < 0 {
				best = c
			}
		}
		for i, g := range s.groups {
			for j := range i {
				if g.Mobility == Swappable && s.groups[j].Mobility == Swappable {
					consider(i, s.at[j], j)
				}
			}
			for node := range s.nodes {
				if g.Mobility == AmongReplicas && s.hasReplica(i, node) {
					consider(i, node, -1)
				}
			}
		}
		if best == (change{}) {
			return
		}
		if best.other >= 0 {
			s.at[best.other] = s.at[best.group]
		}
		s.at[best.group] = best.to
	}
}

// search uses branch and bound to find a better balanced assignment. It can find improvements that need several swaps at once.
func (s *spread) search() {
	b := branching{
		spread: s, best: squares(s.loads()), steps: searchSteps,
		trial: slices.Clone(s.at), load: make([]int, len(s.nodes)), slots: make([]int, len(s.nodes)),
	}
	remaining := 0
	for i, g := range s.groups {
		if g.Mobility == Swappable {
			b.slots[s.at[i]]++
		}
		switch {
		case g.Mobility == Fixed:
			b.load[s.at[i]] += g.Selected
		case g.Selected > 0:
			b.order = append(b.order, i)
			remaining += g.Selected
		case g.Mobility == Swappable:
			b.fillers = append(b.fillers, i)
		}
	}
	// Assign swappable groups last, to prune the search. Any node can lead such a group, so at that stage, two nodes with the same load and
	// room for the same number of groups are interchangeable, and only one must be tried.
	slices.SortStableFunc(b.order, func(i, j int) int {
		x, y := &s.groups[i], &s.groups[j]
		return cmp.Or(cmp.Compare(y.Mobility, x.Mobility), cmp.Compare(y.Selected, x.Selected))
	})
	b.assign(0, remaining)
}

// branching holds the state of the branch-and-bound search.
type branching struct {
	*spread
	order   []int // the groups to assign
	fillers []int // swappable groups without selected queues; assigned last, so that each node keeps its number of groups
	best    int   // sum of squared loads of the best assignment so far (spread.at)
	steps   int   // remaining search steps

	trial []int // assignment under construction, as a node index per group
	load  []int // load of each node under the trial assignment
	slots []int // number of swappable groups that each node can still be given
}

// assign tries each node as leader of the group b.order[position], then recurses. "remaining" counts the unassigned selected queues.
func (b *branching) assign(position, remaining int) {
	b.steps--
	if b.steps < 0 || lowerBound(b.load, remaining) >= b.best {
		return
	}
	if position == len(b.order) {
		b.accept()
		return
	}
	group := b.order[position]
	g := &b.groups[group]
	var tried [][2]int
	for offset := range b.nodes {
		node := (slices.Index(b.nodes, g.Leader) + offset) % len(b.nodes) // try the group's current leader first
		slot := 0
		if g.Mobility == Swappable {
			state := [2]int{b.load[node], b.slots[node]}
			if b.slots[node] == 0 || slices.Contains(tried, state) {
				continue
			}
			tried, slot = append(tried, state), 1
		} else if !b.hasReplica(group, node) {
			continue
		}
		b.trial[group] = node
		b.load[node] += g.Selected
		b.slots[node] -= slot
		b.assign(position+1, remaining-g.Selected)
		b.load[node] -= g.Selected
		b.slots[node] += slot
	}
}

// accept completes the assignment under construction and records it as the best one so far.
func (b *branching) accept() {
	b.best = squares(b.load)
	copy(b.at, b.trial)
	fillers := b.fillers
	for node, free := range b.slots {
		for _, group := range fillers[:free] {
			b.at[group] = node
		}
		fillers = fillers[free:]
	}
}

// lowerBound returns the lowest sum of squared loads possible after adding "more" queues, if they could be placed one by one.
func lowerBound(loads []int, more int) int {
	sorted := slices.Clone(loads)
	slices.Sort(sorted)
	count, total := 1, sorted[0]+more // fill up the least loaded nodes until their loads are equal
	for count < len(sorted) && sorted[count]*count < total {
		total += sorted[count]
		count++
	}
	level, higher := total/count, total%count
	return higher*(level+1)*(level+1) + (count-higher)*level*level + squares(sorted[count:])
}

func squares(loads []int) (sum int) {
	for _, load := range loads {
		sum += load * load
	}
	return sum
}
