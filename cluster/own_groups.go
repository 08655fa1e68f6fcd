package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/internal/wait"
)

// Any replica can win a group's election, and transfers the leadership to the preferred leader some seconds later. A queue that is placed
// in such a group in the meantime would leave its client's node with the group.

const (
	// firstLeadershipWait limits how long the first queue of a new cluster or a new group waits for this node to lead one of its own groups.
	firstLeadershipWait = 2 * time.Second
	// rebalanceRetry is the interval between requests for that leadership. A leader ignores one until this node's replica has responded.
	rebalanceRetry = 250 * time.Millisecond
)

// ownGroups returns the groups of the given size whose preferred leader is this node.
func (d *Definitions) ownGroups(size int) []meta.GroupInfo {
	return groupsOf(d.cfg.Meta.Groups(), d.cfg.Self.Node, size)
}

// lastingLeadership returns the groups of the given size that this node leads as their preferred leader. If there is none, it returns all
// groups that this node leads.
func (d *Definitions) lastingLeadership(size int) []uint64 {
	led := d.cfg.Engines.Led()
	var lasting []uint64
	for _, g := range d.ownGroups(size) {
		if slices.Contains(led, g.ID) {
			lasting = append(lasting, g.ID)
		}
	}
	if len(lasting) > 0 {
		return lasting
	}
	return led
}

// isFirstQueue reports whether a queue of the given size would be the first replicated queue of a new cluster.
func (d *Definitions) isFirstQueue(size int) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return size == d.cfg.GroupSize && d.cfg.Self.Epoch == 1 && len(d.queues) == 0
}

// awaitOwnGroup waits until this node leads one of its own groups, and asks their leaders to transfer them now. It leaves the caller at
// least half of its remaining time. After a failure, it does not wait again for a while, because placements take turns.
func (d *Definitions) awaitOwnGroup(ctx context.Context, size int) {
	if failed := d.waitFailed.Load(); failed != nil && time.Since(*failed) < removalDelay {
		return
	}
	limit := firstLeadershipWait
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var requested time.Time
	for {
		own, led := d.ownGroups(size), d.cfg.Engines.Led()
		if len(own) == 0 || slices.ContainsFunc(own, func(g meta.GroupInfo) bool { return slices.Contains(led, g.ID) }) {
			return
		}
		if d.cfg.Rebalance != nil && time.Since(requested) >= rebalanceRetry && slices.ContainsFunc(own, d.hasLeader) {
			requested = time.Now()
			requesting, cancel := context.WithTimeout(ctx, rebalanceRetry) // a node that is down must not use up the wait
			d.cfg.Rebalance(requesting)
			cancel()
		}
		if !wait.Sleep(ctx, 20*time.Millisecond) {
			d.waitFailed.Store(new(time.Now()))
			return
		}
	}
}
