package cluster

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/cluster/log/stable"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cluster/peer"
)

// removalDelay is how long the condition for a step of a removal must last. It exceeds the time between the choice of a group and the
// commit of a declaration or a move.
const removalDelay = 10 * time.Second

// keyRemoved is the stable store key that marks a replica as deleted together with its group.
var keyRemoved = []byte("Removed")

// GroupRemoval removes the empty groups that were created on demand, from level 7. The definitions never prove that a group is empty,
// because any disk can go back in time, so a replica is deleted only after a look at its state. docs/internals/membership.md has the steps.
type GroupRemoval struct {
	Meta    *meta.Meta
	Engines *Engines
	Alive   func(serverID string) bool
	Stable  func(group uint64) raft.StableStore

	since, before map[removalStep]time.Time // when each step became due, as of this pass and the previous one
}

type removalStep struct {
	name         string
	group, epoch uint64
}

// due reports whether a step was also due in each pass of the last removalDelay.
func (r *GroupRemoval) due(name string, info meta.GroupInfo) bool {
	step := removalStep{name, info.ID, info.Life}
	since, known := r.before[step]
	if !known {
		since = time.Now()
	}
	r.since[step] = since
	return time.Since(since) >= removalDelay
}

// unproven returns the unlisted groups that no leader has found empty yet. Their replicas keep running.
func (r *GroupRemoval) unproven() []meta.GroupInfo {
	return slices.DeleteFunc(r.Meta.UnlistedGroups(), meta.GroupInfo.Removed)
}

// pass takes the steps that are due.
func (r *GroupRemoval) pass(ctx context.Context, g *Groups) {
	if r.Meta.Level() < level.Seventh {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	r.before, r.since = r.since, make(map[removalStep]time.Time)
	inUse, required := r.Meta.GroupsInUse(), r.Meta.RequiredGroups()
	for _, info := range append(r.Meta.Groups(), r.Meta.UnlistedGroups()...) {
		var err error
		if same := func(other meta.GroupInfo) bool { return other.ID == info.ID }; !info.Removed() {
			err = r.remove(ctx, g, info, slices.ContainsFunc(inUse, same), slices.ContainsFunc(required, same))
		} else if _, open := g.host.Group(info.ID); open || !g.without[info.ID] {
			err = r.discard(ctx, g, info)
		}
		if err != nil && ctx.Err() == nil {
			g.logger.Debug("failed to remove an empty queue group; will retry", "group", info.ID, "error", err)
		}
	}
}

// remove takes the next step for a group that no leader has found empty yet.
func (r *GroupRemoval) remove(ctx context.Context, g *Groups, info meta.GroupInfo, inUse, required bool) error {
	unused := info.Unlisted || (!inUse && info.Size != r.Meta.Replicas())
	if unused && !info.Unlisted && !required && r.due("unlist", info) {
		g.logger.Info("unlisting an empty queue group that has no majority", "group", info.ID)
		return r.Meta.RemoveGroup(ctx, info.ID, 0)
	}
	replica, open := g.host.Group(info.ID)
	if !open {
		return nil
	}
	_, _, leads := r.Engines.Engine(info.ID)
	s := replica.Status()
	switch {
	case !unused || !leads:
	case s.Applied != s.Last:
	case isEmpty(replica):
		if r.due("remove", info) {
			g.logger.Info("removing an empty queue group", "group", info.ID)
			return r.Meta.RemoveGroup(ctx, info.ID, s.Applied)
		}
	case info.Unlisted:
		return r.relist(ctx, g, info)
	}
	return r.recreate(ctx, g, info, s, unused)
}

// relist reports a group as having orphans. If its content is something else, Groups.reportOrphans corrects that.
func (r *GroupRemoval) relist(ctx context.Context, g *Groups, info meta.GroupInfo) error {
	g.logger.Warn("listing a queue group again, because it is not empty", "group", info.ID)
	return r.Meta.SetOrphans(ctx, info.ID, true)
}

// recreate recovers a group whose replica on this node has no data, if the group is unused or this node has deleted it as empty.
// The meta group has then gone back to before the removal, and a queue that had left the group cannot be taken back until it has a leader.
func (r *GroupRemoval) recreate(ctx context.Context, g *Groups, info meta.GroupInfo, s group.Status, unused bool) error {
	store := r.Stable(info.ID)
	removed, err := store.GetUint64(keyRemoved)
	switch {
	case err != nil && !errors.Is(err, stable.ErrNotFound):
		return err
	case s.Last > 0 && removed > 0:
		return store.SetUint64(keyRemoved, 0)
	case s.Last > 0, info.Term == 0, info.Unlisted, removed == 0 && !unused:
	case slices.ContainsFunc(r.Meta.Nodes(), func(n meta.Node) bool { return !r.hasNoData(ctx, g, n.ID, info.ID) }):
	case r.due("recreate", info):
		if _, err := r.Meta.ForceRecovery(ctx, info.ID); err != nil {
			return err
		}
		g.logger.Warn("empty queue group re-created, because a disk has gone back in time", "group", info.ID)
	}
	return nil
}

// discard deletes this node's replica of a removed group. A replica that has messages has either missed the group's last entries, or has
// gone back in time. It runs until it is elected, which relists the group, or until it is superseded. A corrupt or stale replica stays.
func (r *GroupRemoval) discard(ctx context.Context, g *Groups, info meta.GroupInfo) error {
	if _, open := g.host.Group(info.ID); !open {
		has, err := g.host.HasData(info.ID)
		if g.without[info.ID] = !has && err == nil; !has || err != nil {
			return err
		}
		if err := g.checkOrigin(info); err != nil {
			return err
		}
		if err := g.host.Ensure(info.ID, nil); err != nil {
			return err
		}
	}
	replica, open := g.host.Group(info.ID)
	if !open {
		return nil
	}
	_, _, leads := r.Engines.Engine(info.ID)
	s := replica.Status()
	empty := isEmpty(replica)
	if leads && !empty {
		return r.relist(ctx, g, info)
	}
	spare := (empty && s.Applied == s.Last && (leads || s.Applied >= info.EmptyAt)) || r.superseded(ctx, g, info, s)
	if !spare || !r.due("discard", info) || !g.current(ctx) {
		return nil
	}
	if now, _ := r.Meta.Group(info.ID); now.EmptyAt != info.EmptyAt {
		return nil
	}
	if err := r.Stable(info.ID).SetUint64(keyRemoved, 1); err != nil {
		return err
	}
	err := group.Delete(replica)
	g.without[info.ID] = err == nil
	return err
}

// superseded reports whether a replica has no entry after the state that was found empty, and can never be elected because too many of its
// voters have no data.
func (r *GroupRemoval) superseded(ctx context.Context, g *Groups, info meta.GroupInfo, s group.Status) bool {
	if s.Last > info.EmptyAt || peer.RecoveryEpochOf(s.Term) > info.Life {
		return false
	}
	left := slices.DeleteFunc(slices.Clone(s.Replicas), func(id string) bool { return r.hasNoData(ctx, g, id, s.ID) })
	return len(left) <= len(s.Replicas)/2
}

// hasNoData reports whether a node has confirmed that it stores nothing of a group. A replica that is not open may still have data.
func (r *GroupRemoval) hasNoData(ctx context.Context, g *Groups, serverID string, id uint64) bool {
	if !r.Alive(serverID) {
		return false
	}
	c, err := g.host.ClosedReplica(ctx, serverID, id)
	return err == nil && c == peer.ClosedReplica{}
}

// isEmpty reports whether a replica's applied state has nothing that a client or another group could need. A group that has ever had a
// stream segment is never empty, because only its leader deletes that segment's object.
func isEmpty(replica *group.Group) (empty bool) {
	replica.Locked(func(s *queue.State) {
		empty = s.QueueCount() == 0 && len(s.InTransit()) == 0 && s.PreparedCount() == 0 && len(maps.Collect(s.TxDecisions())) == 0 &&
			s.FlowBytes() == 0 && len(s.Retained().VHosts()) == 0 && s.LastSegment() == 0
	})
	return empty
}
