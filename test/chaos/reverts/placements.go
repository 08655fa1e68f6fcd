package reverts

import (
	"context"
	"regexp"
	"slices"

	"github.com/warrenmq/warren/test/chaos/history"
)

// placements returns the location of each queue that is not moving. With three nodes it returns nil, because every disk has every queue.
func (r round) placements(ctx context.Context) (placed map[string]history.Placement) {
	if r.Nodes <= history.Replicas {
		return nil
	}
	r.step(func() error {
		return r.poll(ctx, func(all []history.Replica) (err error) {
			placed, err = r.clients.Placements(ctx)
			for queue, p := range placed {
				if nodes := nodesOf(all, p.Group); len(nodes) == history.Replicas {
					p.Nodes = [history.Replicas]int(nodes)
					placed[queue] = p
				} else {
					delete(placed, queue)
				}
			}
			return err
		})
	})
	return placed
}

func (r round) recordPlacements(placed map[string]history.Placement) {
	if placed != nil {
		r.record(history.Event{Type: history.Placed, Placements: placed})
	}
}

// nodesOf returns the nodes with a replica of a group, in ascending order.
func nodesOf(all []history.Replica, group uint64) (nodes []int) {
	for _, replica := range all {
		if replica.Group == group {
			nodes = append(nodes, replica.Node)
		}
	}
	slices.Sort(nodes)
	return nodes
}

var inTwoGroups = regexp.MustCompile(`cause=queue_in_two_groups .* queue=(\S+)`)

// recordForwarding records the queues that the nodes have found in two groups. It reads the logs, because doctor forgets them at a restart.
func (r round) recordForwarding() error {
	logs, err := r.Machines.Logs()
	for _, match := range inTwoGroups.FindAllStringSubmatch(logs, -1) {
		r.Recorder.Record(history.Event{Type: history.InTwoGroups, Queue: match[1]})
	}
	return err
}
