package cluster

import (
	"context"
	"math"
	"slices"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/internal/xslices"
)

// ExtraGroups lets queues with a non-default replica count spread like the others. A new queue is offered the groups that the nodes would
// have if its count were the default, and only the chosen one is created. This needs level 7, which removes a group that stays empty.
type ExtraGroups struct {
	Meta    *meta.Meta
	PerNode int                        // the limit on a node's groups of one size
	Fit     func(serverID string) bool // whether a node can take a new queue
}

// offers returns the alternatives to an existing group: those in their first election, and a planned one for each node below its limit.
// A planned group has no Replicas, and its high ID loses every tie. No offer has fewer replicas than the existing group.
func (x *ExtraGroups) offers(groups []meta.GroupInfo, existing uint64) (offers []meta.GroupInfo) {
	old, listed := x.Meta.Group(existing)
	if !listed || x.Meta.Level() < level.Seventh {
		return nil
	}
	for i, n := range x.Meta.Nodes() {
		has := groupsOf(groups, n.ID, old.Size)
		if offers = append(offers, has...); len(has) < x.PerNode {
			offers = append(offers, meta.GroupInfo{ID: math.MaxUint64 - uint64(i), Preferred: n.ID, Size: old.Size, Target: x.Meta.PlaceGroup(n.ID, old.Size)})
		}
	}
	return slices.DeleteFunc(offers, func(g meta.GroupInfo) bool {
		return g.Term > 0 || len(g.Target) < len(old.Target) || slices.ContainsFunc(g.Target, func(id string) bool { return !x.Fit(id) })
	})
}

// orExtraGroup repeats a choice with the offers of ExtraGroups. It waits for no election, so the groups of a super stream hold theirs together.
func (d *Definitions) orExtraGroup(ctx context.Context, existing uint64, size int, anywhere bool, candidates []uint64, choose groupChoice) uint64 {
	groups, planned := d.cfg.Meta.Groups(), make(map[uint64]meta.GroupInfo)
	all := slices.Clone(groups)
	for _, g := range d.cfg.Extra.offers(groups, existing) {
		if anywhere || g.Preferred == d.cfg.Self.Node {
			if candidates = append(candidates, g.ID); g.Replicas == nil {
				all, planned[g.ID] = append(all, g), g
			}
		}
	}
	// The groups are led here by preference, because another replica may have won the first election.
	ledHere := xslices.Map(groupsOf(all, d.cfg.Self.Node, size), func(g meta.GroupInfo) uint64 { return g.ID })
	id := choose(d.unreserved(candidates, all), ledHere, all)
	g, isPlanned := planned[id]
	if !isPlanned {
		return id
	}
	known := len(groupsOf(groups, g.Preferred, g.Size))
	err := d.cfg.Extra.Meta.AddGroup(ctx, g.Target, g.Size, known)
	if now := groupsOf(d.cfg.Meta.Groups(), g.Preferred, g.Size); err == nil && len(now) > known {
		return now[known].ID
	}
	d.logger.Warn("cannot add a queue group; the new queue shares an existing one", "group", existing, "error", err)
	return existing
}

// groupsOf returns the groups with the given preferred leader and size.
func groupsOf(groups []meta.GroupInfo, leader string, size int) []meta.GroupInfo {
	return slices.DeleteFunc(slices.Clone(groups), func(g meta.GroupInfo) bool { return g.Size != size || g.Preferred != leader })
}
