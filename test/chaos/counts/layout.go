package counts

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/test/chaos/testbed"
)

// The server's defaults.
const defaultReplicas, groupsPerNode = 3, 4

// layout says where a cluster keeps its queues. Nodes are numbered from 1 in each cluster.
type layout struct {
	nodes   int
	numbers map[string]int // by ServerID
	groups  map[uint64]group
	queues  map[string]uint64
}

type group struct {
	size     int
	replicas []int
}

// readLayout fails while a node is down, a group has no leader, or a group is changing its replicas.
func readLayout(ctx context.Context, bed *testbed.Testbed) (layout, error) {
	views, err := bed.Settled(ctx)
	if err != nil {
		return layout{}, err
	}
	l := layout{nodes: len(views), numbers: map[string]int{}, groups: map[uint64]group{}, queues: map[string]uint64{}}
	for i, s := range views {
		l.numbers[s.ID] = i + 1
	}
	l.place(views[0].Groups)
	for _, q := range views[0].Queues {
		l.queues[q.Name] = q.Group
	}
	return l, nil
}

// place records the groups' current replicas.
func (l layout) place(groups []control.Group) {
	for _, g := range groups {
		placed := group{size: g.Size}
		for _, id := range g.Replicas {
			placed.replicas = append(placed.replicas, l.numbers[id])
		}
		l.groups[g.ID] = placed
	}
}

func (l layout) replicas(queue string) []int { return l.groups[l.queues[queue]].replicas }

// hasMajority reports whether a queue has a majority without the given nodes.
func (l layout) hasMajority(queue string, down ...int) bool {
	all := l.replicas(queue)
	return 2*len(slices.DeleteFunc(slices.Clone(all), func(node int) bool { return slices.Contains(down, node) })) > len(all)
}

// checkBound returns nil if the cluster has only the groups that its nodes have added, and those that hold a queue.
func (l layout) checkBound() (err error) {
	used, usual := slices.Collect(maps.Values(l.queues)), 0
	for _, id := range slices.Sorted(maps.Keys(l.groups)) {
		if g := l.groups[id]; g.size == defaultReplicas {
			usual++
		} else if !slices.Contains(used, id) {
			err = errors.Join(err, fmt.Errorf("group %d of size %d on the nodes %v has no queue", id, g.size, g.replicas))
		}
	}
	if usual > l.nodes*groupsPerNode {
		err = errors.Join(err, fmt.Errorf("%d nodes have %d groups of the default size", l.nodes, usual))
	}
	return err
}

// checkReplicas returns nil if no node runs a replica of a group that the layout lacks.
func (l layout) checkReplicas(ctx context.Context, bed *testbed.Testbed) error {
	for _, n := range bed.Nodes {
		digests, err := n.Digests(ctx)
		if err != nil {
			return err
		}
		for _, d := range digests {
			if _, listed := l.groups[d.ID]; !listed {
				return fmt.Errorf("n%d still has a replica of the removed group %d", n.ID, d.ID)
			}
		}
	}
	return nil
}
