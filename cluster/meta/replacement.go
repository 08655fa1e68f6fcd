package meta

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/warrenmq/warren/broker/level"
)

// A node that starts on an empty data directory is a new server with an old name. That is no proof that the old directory is lost, because
// its volume may only be unmounted. The leader therefore forgets the old server only if no queue group needs it. Until then, both servers are
// registered. If the old directory returns, its server takes the name back (takesName), and the same rule applies to the newer one.

// ErrReplaced means that this server was removed from the cluster, but that the node is still a member with another data directory.
// It comes together with ErrForgotten.
var ErrReplaced = errors.New("it has since joined with another data directory")

// replaced reports whether a server is down because its node runs on another data directory now.
func (t *leaderState) replaced(v view, n Node) bool {
	if superseded(v.nodes, n.ID) {
		return t.stopped.atLeast(n.ID, 0)
	}
	// An older server can return without taking its name back: below level 7, or after a partition.
	return t.stopped.atLeast(n.ID, t.cfg.ReplaceAfter) && slices.ContainsFunc(v.nodes, func(other Node) bool {
		return other.Name == n.Name && v.alive[other.ID]
	})
}

// forget removes the servers that were replaced, or that have been down for longer than ForgetAfter, unless queue groups need them.
// It records those groups in v.awaited.
func (t *leaderState) forget(ctx context.Context, v view) error {
	var errs error
	for _, n := range v.nodes {
		after, replaced := t.cfg.ForgetAfter, t.replaced(v, n)
		late := after > 0 && t.stopped.atLeast(n.ID, after) && len(needed(t.remover.requiredGroups(v.alive), n.ID, v.alive)) == 0
		if !replaced && !late {
			delete(t.kept, n.ID)
			continue
		}
		groups := t.dependents(ctx, v, n.ID)
		if len(groups) == 0 {
			t.log.Warn("removing a node that was replaced or has been down for too long", "node", n.ID, "replaced", replaced)
			errs = errors.Join(errs, t.remover.forget(ctx, n.ID))
			continue
		}
		if replaced {
			v.awaited[n.ID] = groups
		}
		if !t.kept[n.ID] {
			t.kept[n.ID] = true
			t.log.Warn("queue groups wait for a node's data directory, which may hold the only copy of their messages; run warrenctl doctor for the remedies",
				"node", n.ID, "replaced", replaced, "queue_groups", groups)
		}
	}
	return errs
}

// dependents returns the groups with messages that a stopped server alone may have, in their logs or in their segment files.
func (t *leaderState) dependents(ctx context.Context, v view, id string) []uint64 {
	return groupsWhere(hosted(v.groups, id), func(g GroupInfo) bool {
		return v.stores(g) && (!v.hasMajority(g) || !t.recovery.isIntact(ctx, g) || len(t.recovery.neededForSegments(ctx, []GroupInfo{g}, id, v.alive)) > 0)
	})
}

// groupsWhere checks a slow condition for all groups at once, and returns the IDs of those that meet it.
func groupsWhere(groups []GroupInfo, condition func(GroupInfo) bool) (ids []uint64) {
	met := make([]bool, len(groups))
	var asking sync.WaitGroup
	for i, g := range groups {
		asking.Go(func() { met[i] = condition(g) })
	}
	asking.Wait()
	for i, g := range groups {
		if met[i] {
			ids = append(ids, g.ID)
		}
	}
	return ids
}

// stores reports whether a group can have messages.
func (v *view) stores(g GroupInfo) bool { return v.queues[g.ID] > 0 || v.retained == g.ID || g.Orphans }

// replacing reports whether any node is registered with several ServerIDs.
func (v *view) replacing() bool {
	return slices.ContainsFunc(v.nodes, func(n Node) bool { return superseded(v.nodes, n.ID) })
}

// takesName reports whether a registration makes a server the current one of its node. That is so for a new server, and from level 7 for
// a new process of a server that had been superseded.
func (s *state) takesName(n Node) bool {
	old, known := s.nodes[n.ID]
	return !known || (s.level >= level.Seventh && n.Epoch > old.Epoch && superseded(s.sortedNodes(), n.ID))
}
