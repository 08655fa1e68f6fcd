package cluster

import (
	"cmp"
	"slices"

	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/meta"
)

// packs reports whether a new queue should share a group with others. A message costs one commit for each group that it reaches, so sharing
// is cheaper, but it is safe only for a queue that can move away later. Queues with deduplication are spread too, because the queues of a
// group share one limit on remembered IDs.
func (d *Definitions) packs(q *topology.Queue) (yes bool) {
	if d.cfg.QueuesPerGroup == 0 || policy.KindOf(q.Arguments) == policy.Stream {
		return false
	}
	d.View(func(t *topology.Topology) {
		deduplicates, _ := policy.DeduplicationSwitch(q.Arguments, firstPolicy(t, q, false), firstPolicy(t, q, true))
		yes = t.RequireMoving() == nil && !deduplicates
	})
	return yes
}

// packed is the groupChoice of packing. Among the candidates' leaders, it takes the one with the fewest queues, and this node in a tie.
// There it takes the fullest group that has room, or else the emptiest.
func (d *Definitions) packed(candidates, ledHere []uint64, groups []meta.GroupInfo) uint64 {
	if len(candidates) == 0 {
		return 0
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	leaders, led := make(map[uint64]string), make(map[string]int)
	for _, g := range groups {
		if leaders[g.ID] = g.Preferred; slices.Contains(ledHere, g.ID) {
			leaders[g.ID] = "" // sorts first
		}
		led[leaders[g.ID]] += d.queues[g.ID]
	}
	rank := func(g uint64) int {
		if d.queues[g] < d.cfg.QueuesPerGroup {
			return -d.queues[g]
		}
		return d.queues[g]
	}
	return slices.MinFunc(candidates, func(a, b uint64) int {
		x, y := leaders[a], leaders[b]
		return cmp.Or(cmp.Compare(led[x], led[y]), cmp.Compare(x, y), cmp.Compare(rank(a), rank(b)), cmp.Compare(a, b))
	})
}

// unreserved omits the groups with a pinned or separated queue, unless their leader has no other candidate.
func (d *Definitions) unreserved(candidates []uint64, groups []meta.GroupInfo) []uint64 {
	reserved, hasFree := make(map[uint64]string), make(map[string]bool)
	d.View(func(t *topology.Topology) {
		for _, g := range groups {
			if t.Reserved(g.ID) {
				reserved[g.ID] = g.Preferred
			} else if slices.Contains(candidates, g.ID) {
				hasFree[g.Preferred] = true
			}
		}
	})
	return slices.DeleteFunc(slices.Clone(candidates), func(g uint64) bool { return reserved[g] != "" && hasFree[reserved[g]] })
}
