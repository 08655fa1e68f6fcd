// Package plan decides which queues change their queue group. It is pure: the caller measures the load and carries out the moves.
//
// A load is a share of one goroutine's time. A queue's load is its group's load times its share of the group's messages, and a node's load
// is the sum over the groups that it leads.
//
// A move either makes the nodes' loads more even, or stays on its node and makes the groups' loads more even. Under a steady load, the
// moves therefore end, and none is undone.
package plan

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/warrenmq/warren/broker/queue"
)

const (
	// Below Quiet, a group counts as idle.
	Quiet = 0.05
	// A group gives queues away from busyGroup, and takes others only up to roomyGroup. The distance keeps a queue from moving on.
	busyGroup, roomyGroup = 0.7, 0.5
	// A node gives queues away from busyNode, and only if some node's load differs from the mean by more than the fraction skew.
	busyNode, skew = 0.5, 0.5
	// After a move, the target must have at least margin less load than the source had before.
	margin = 0.1
	// A queue is not worth moving if it has less than this fraction of the load of its group's busiest queue.
	negligible = 0.05
	// costlyBytes is the size at which a queue must help twice as much as a small one to be moved first.
	costlyBytes = 256 << 20
)

// Group describes a queue group.
type Group struct {
	ID       uint64
	Node     string // the leader
	Replicas Replicas
	// Low and High are the least and the greatest load in the observed period. A source is judged by Low and a target by High, so a burst
	// neither causes a move nor attracts one.
	Low, High float64
	Pinned    bool // an operator has chosen the leader, so the queues stay on its node
	Closed    bool // the group cannot take a queue now
	Reserved  bool // see topology.Topology.Reserved
	Count     int  // all of its queues, including those that Queues leaves out
	Queues    []Queue
	Burdens   []Move // the queues that burden others, without targets; a queue that must stay has no reason
	// Neighbor is a queue that can move, and that shares the group with a burden without being one. It is 0 if there is none.
	Neighbor    queue.ID
	CanAddGroup bool // its node leads fewer groups of this size than it may

	// The least and the greatest share of the time in which the group had a backlog of uncommitted entries.
	LeastBacklogged, MostBacklogged float64
	Delayed                         []queue.ID // see Delayed; without the queues that must stay
}

// Replicas is a group's number of replicas. Queues move only between groups that are equal in this.
type Replicas struct{ Requested, Placed int }

// Count returns the number of replicas that the group is meant to have.
func (r Replicas) Count() int { return max(r.Requested, r.Placed) }

// Queue describes a queue of a Group.
type Queue struct {
	ID    queue.ID
	Load  float64
	Bytes uint64 // the disk space of a copy; 0 if it has not been measured
	Fixed bool   // the queue must stay
	Alone bool   // the queue should share its group with few others
}

// Move sends a queue to another group.
type Move struct {
	Queue  queue.ID
	To     uint64 // 0 for a new group like the queue's own
	Reason string
}

type nodeLoad struct{ low, high float64 }

// candidate is a move that helps.
type candidate struct {
	queue    Queue
	from, to *Group
	ofNode   bool    // the move relieves the node, and not only the group
	gain     float64 // greatest for a small queue that splits the load evenly
}

// Next returns the move that helps most, or false if none does. The result does not depend on the order of the groups or queues.
func Next(groups []Group) (Move, bool) {
	groups = slices.SortedFunc(slices.Values(groups), func(a, b Group) int { return cmp.Compare(a.ID, b.ID) })
	nodes, total := make(map[string]nodeLoad), 0.0
	for _, g := range groups {
		nodes[g.Node] = nodeLoad{nodes[g.Node].low + g.Low, nodes[g.Node].high + g.High}
		total += g.Low
	}
	mean := total / float64(len(nodes))
	var best *candidate
	for i := range groups {
		from := &groups[i]
		for _, q := range from.worthMoving() {
			for j := range groups {
				c, ok := consider(q, from, &groups[j], nodes, mean)
				if c.gain /= float64(1 + q.Bytes/costlyBytes); ok && (best == nil || c.compare(best) > 0) {
					best = new(c)
				}
			}
		}
	}
	if best == nil {
		return Move{}, false
	}
	from, share := best.from, percent(best.queue.Load/best.from.High)
	// topology.QueueMove.Separated knows the first words of both reasons.
	reason := fmt.Sprintf("queue group %d stays %d%% busy, and the queue has %d%% of its traffic", from.ID, percent(from.Low), share)
	if best.ofNode {
		reason = fmt.Sprintf("node %s stays at %d%% of an even share of the load, and node %s has %d%%",
			from.Node, percent(nodes[from.Node].low/mean), best.to.Node, percent(nodes[best.to.Node].high/mean))
	}
	return Move{best.queue.ID, best.to.ID, reason}, true
}

func percent(share float64) int { return int(math.Round(100 * share)) }

func (g *Group) worthMoving() []Queue {
	if g.Low < Quiet {
		return nil
	}
	busiest := 0.0
	for _, q := range g.Queues {
		busiest = max(busiest, q.Load)
	}
	return slices.DeleteFunc(slices.Clone(g.Queues), func(q Queue) bool { return q.Fixed || q.Load <= negligible*busiest })
}

// consider reports whether moving q helps its node or its group.
func consider(q Queue, from, to *Group, nodes map[string]nodeLoad, mean float64) (candidate, bool) {
	if to == from || to.Closed || to.Replicas != from.Replicas || to.MostBacklogged >= busyGroup || (to.High >= Quiet && to.High+q.Load > roomyGroup) {
		return candidate{}, false
	}
	if to.Node != from.Node {
		source, target := nodes[from.Node].low, nodes[to.Node].high
		if from.Pinned || target+q.Load > source-margin {
			return candidate{}, false
		}
		if source >= busyNode && (source > (1+skew)*mean || (source > mean && target < (1-skew)*mean)) {
			return candidate{q, from, to, true, q.Load * (source - target - q.Load)}, true
		}
	}
	return candidate{q, from, to, false, q.Load * (from.Low - q.Load)}, from.Low >= busyGroup && to.High+q.Load <= from.Low-margin
}

// compare is positive if c is the better move. Relieving a node comes first, because that also relieves a group. Among the targets, the
// queue's own node comes first, and then the busiest group that has room, so that a message touches few groups.
func (c *candidate) compare(other *candidate) int {
	return cmp.Or(
		compareBools(c.ofNode, other.ofNode),
		cmp.Compare(c.gain, other.gain),
		compareBools(c.to.Node == c.from.Node, other.to.Node == other.from.Node),
		cmp.Compare(c.to.High, other.to.High),
		cmp.Compare(other.queue.ID, c.queue.ID),
	)
}

func compareBools(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}
