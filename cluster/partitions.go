package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/meta"
)

// createSuperStream spreads the partitions over the queue groups, and creates them there.
func (d *Definitions) createSuperStream(ctx context.Context, c topology.CreateSuperStream) (topology.Result, error) {
	c.Partitions = slices.Clone(c.Partitions)
	placed := make(partitionCounts)
	for i, p := range c.Partitions {
		locator, size, _ := d.placementOptions(new(c.Queue(p)))
		group, err := d.placeReplicated(ctx, locator, size, placed)
		if err != nil {
			return topology.Result{}, err
		}
		c.Partitions[i].Group = group
		placed[group]++
	}
	r, err := d.apply(ctx, c)
	if err != nil {
		return r, err
	}
	err = forEach(slices.Values(r.Changes), func(change topology.Change) error {
		if change.Kind != topology.QueueAdded {
			return nil
		}
		return d.configure(ctx, change.Queue) // if this fails, the reconciler configures the partition later
	})
	if err != nil {
		return r, fmt.Errorf("super stream %q was created but is not ready yet: %w", c.Name, err)
	}
	return r, nil
}

// partitionCounts holds the number of a super stream's partitions in each queue group.
//
// Clients declare a super stream step by step: a direct exchange, then ordinary streams named "exchange-suffix", then the bindings. A
// partition has no binding yet when it is placed, so only its name identifies it.
type partitionCounts map[uint64]int

// countPartitions counts the existing partitions of q's super stream. It returns nil if q is not a partition.
func countPartitions(t *topology.Topology, q *topology.Queue) partitionCounts {
	exchange := superStreamOf(t, q)
	if exchange == "" {
		return nil
	}
	counts := make(partitionCounts)
	for other := range t.EachQueueWithPrefix(q.VHost, exchange+"-") {
		if superStreamOf(t, other) == exchange {
			counts[other.Group]++
		}
	}
	return counts
}

// superStreamOf returns the direct exchange with the longest name that starts a stream's name and is followed by a hyphen, or "".
func superStreamOf(t *topology.Topology, q *topology.Queue) string {
	if policy.KindOf(q.Arguments) != policy.Stream {
		return ""
	}
	for end := strings.LastIndexByte(q.Name, '-'); end > 0; end = strings.LastIndexByte(q.Name[:end], '-') {
		if x := t.Exchange(q.VHost, q.Name[:end]); x != nil && x.Type == topology.Direct {
			return x.Name
		}
	}
	return ""
}

// leastUsed returns the best candidates for the next partition. It prefers the nodes that lead the fewest partitions, and then the groups
// that hold the fewest. It counts preferred leaders, because leadership returns to them after a failure.
func (c partitionCounts) leastUsed(candidates []uint64, groups []meta.GroupInfo) []uint64 {
	if len(c) == 0 || len(candidates) == 0 {
		return candidates
	}
	leaders, led := make(map[uint64]string), make(map[string]int)
	for _, g := range groups {
		leaders[g.ID] = g.Preferred
		led[g.Preferred] += c[g.ID]
	}
	compare := func(a, b uint64) int {
		return cmp.Or(cmp.Compare(led[leaders[a]], led[leaders[b]]), cmp.Compare(c[a], c[b]))
	}
	best := slices.MinFunc(candidates, compare)
	return slices.DeleteFunc(slices.Clone(candidates), func(id uint64) bool { return compare(id, best) > 0 })
}
