// Package placement decides which nodes hold a group's replicas. It spreads the replicas across zones first, and then prefers the least
// loaded nodes.
//
// All functions are pure: equal arguments give equal results, regardless of the order of the nodes. The package does not track liveness.
// Callers specify which nodes may take a replica.
package placement

import (
	"cmp"
	"slices"
)

// Node is a node of the cluster.
type Node struct {
	ID     string
	Zone   string // all nodes without a zone count as one zone
	Load   int    // replicas it holds already
	Closed bool   // if set, the node keeps its replicas but gets no new replicas
}

// Choose picks count nodes for a group's replicas, or as many as are available. It starts with the nodes in keep and never adds a Closed
// node. Each added node comes from the zone with the fewest replicas so far. Ties go to the lowest load, then the lowest ID.
func Choose(nodes []Node, keep []string, count int) []string {
	chosen := slices.Clone(keep)
	inZone := make(map[string]int)
	var free []Node
	for _, n := range nodes {
		switch {
		case slices.Contains(keep, n.ID):
			inZone[n.Zone]++
		case !n.Closed:
			free = append(free, n)
		}
	}
	for len(chosen) < count && len(free) > 0 {
		best := slices.MinFunc(free, func(a, b Node) int {
			return cmp.Or(
				cmp.Compare(inZone[a.Zone], inZone[b.Zone]),
				cmp.Compare(a.Load, b.Load),
				cmp.Compare(a.ID, b.ID),
			)
		})
		chosen = append(chosen, best.ID)
		inZone[best.Zone]++
		free = slices.DeleteFunc(free, func(n Node) bool { return n.ID == best.ID })
	}
	return chosen
}

// Without removes the given node from replicas. If the list is then shorter than count, it adds a replacement node. ok is false if a
// replacement is needed but unavailable.
func Without(nodes []Node, replicas []string, gone string, count int) (left []string, ok bool) {
	others := slices.DeleteFunc(slices.Clone(nodes), func(n Node) bool { return n.ID == gone })
	left = slices.DeleteFunc(slices.Clone(replicas), func(id string) bool { return id == gone })
	left = Choose(others, left, count)
	return left, len(left) >= min(count, len(replicas))
}

// Groups places several new groups with the same preferred leader. Each group gets up to the requested number of replicas, with the
// preferred leader first. Each placement takes the load of the earlier placements into account.
func Groups(nodes []Node, preferred string, groups, replicas int) [][]string {
	nodes = slices.Clone(nodes)
	sets := make([][]string, 0, groups)
	for range groups {
		set := Choose(nodes, []string{preferred}, replicas)
		Hold(nodes, set)
		sets = append(sets, set)
	}
	return sets
}

// Hold records that each node in set has gained a replica, by incrementing its Load.
func Hold(nodes []Node, set []string) {
	for i := range nodes {
		if slices.Contains(set, nodes[i].ID) {
			nodes[i].Load++
		}
	}
}
