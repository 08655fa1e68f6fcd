package reverts

import (
	"context"
	"maps"
	"regexp"
	"slices"
	"time"

	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/chaos/workload"
	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	// A group that gets messages replicates within busyLag. An idle group's followers may take seconds to apply its last entry.
	busyLag = 400 * time.Millisecond
	// placementAttempts limits the search for a moment after which no queue leaves a group idle.
	placementAttempts = 5
)

// recordPlacements records the queues whose groups have replicated all that the clients have seen so far. It takes much less time than
// awaitReplication, so few queues move meanwhile. All nodes must be running.
func (r round) recordPlacements(ctx context.Context) (placed map[string]history.Placement) {
	var since time.Duration
	for attempt, complete := 0, false; attempt < placementAttempts && !complete; attempt++ {
		placed = r.placements(ctx, 0)
		since = r.Recorder.Now()
		lagging := r.laggingGroups(ctx, placed)
		maps.DeleteFunc(placed, func(_ string, p history.Placement) bool { return slices.Contains(lagging, p.Group) })
		complete = len(lagging) == 0
	}
	r.record(history.Event{Type: history.Placed, Since: since, Placements: r.withNodes(placed)})
	return placed
}

// laggingGroups returns the queues' groups whose replicas do not all reach the current index within busyLag. It also updates r.replicas.
func (r round) laggingGroups(ctx context.Context, placed map[string]history.Placement) (lagging []uint64) {
	all := r.digests(ctx)
	wanted := highestIndexes(all)
	clear(r.replicas)
	for group := range wanted {
		if nodes := nodesOf(all, group); len(nodes) == history.Replicas {
			r.replicas[group] = [history.Replicas]int(nodes)
		}
	}
	for _, p := range placed {
		lagging = append(lagging, p.Group)
	}
	for polls := 0; polls < int(busyLag/pollPeriod) && len(lagging) > 0; polls++ {
		r.sleep(ctx, pollPeriod)
		all = r.digests(ctx)
		lagging = slices.DeleteFunc(lagging, func(group uint64) bool { return requireIndexes(all, map[uint64]uint64{group: wanted[group]}) == nil })
	}
	return lagging
}

// placements returns the group of each queue. One node may be down.
func (r round) placements(ctx context.Context, down int) (placed map[string]history.Placement) {
	r.step(func() error {
		limited, cancel := context.WithTimeout(ctx, r.Limit)
		defer cancel()
		return wait.Poll(limited, pollPeriod, func() (err error) {
			placed, err = r.clients.Placements(limited, down)
			return err
		})
	})
	return placed
}

func (r round) digests(ctx context.Context) (all []history.Replica) {
	r.step(func() error {
		return r.poll(ctx, func(replicas []history.Replica) error {
			all = replicas
			return nil
		})
	})
	return all
}

// withNodes adds the nodes of each queue's group. They are zero if the group is changing its replicas.
func (r round) withNodes(placed map[string]history.Placement) map[string]history.Placement {
	for queue, p := range placed {
		p.Nodes = r.replicas[p.Group]
		placed[queue] = p
	}
	return placed
}

// targets returns the groups to which the placed queues may have moved since.
func (r round) targets(placed map[string]history.Placement) map[string][]history.Placement {
	targets := map[string][]history.Placement{}
	for queue := range placed {
		for _, group := range r.clients.Targets(queue) {
			targets[queue] = append(targets[queue], history.Placement{Group: group, Nodes: r.replicas[group]})
		}
	}
	return targets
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
		r.Recorder.Record(history.Event{Type: history.InTwoGroups, Queue: workload.OriginalName(match[1])})
	}
	return err
}
