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

// firstLeadershipWait limits how long the first queue of a new cluster waits for this node to lead one of its own groups.
const firstLeadershipWait = 2 * time.Second

// lastingLeadership returns the groups of the given size that this node leads as their preferred leader. If there is none, it returns all
// groups that this node leads.
func (d *Definitions) lastingLeadership(ctx context.Context, size int, mayWait bool) []uint64 {
	d.mu.Lock()
	mayWait = mayWait && size == d.cfg.GroupSize && d.cfg.Self.Epoch == 1 && len(d.queues) == 0
	d.mu.Unlock()
	for began := time.Now(); ; {
		led, groups := d.cfg.Engines.Led(), d.cfg.Meta.Groups()
		own := func(g meta.GroupInfo) bool { return g.Size == size && g.Preferred == d.cfg.Self.Node }
		var lasting []uint64
		for _, g := range groups {
			if own(g) && slices.Contains(led, g.ID) {
				lasting = append(lasting, g.ID)
			}
		}
		if len(lasting) > 0 {
			return lasting
		}
		ledElsewhere := func(g meta.GroupInfo) bool { return own(g) && d.hasLeader(g) }
		if !mayWait || !slices.ContainsFunc(groups, ledElsewhere) || time.Since(began) >= firstLeadershipWait || !wait.Sleep(ctx, 20*time.Millisecond) {
			return led
		}
	}
}
