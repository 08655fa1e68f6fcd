package cluster

import (
	"context"
	"fmt"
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
	"github.com/warrenmq/warren/internal/revert"
)

// removalDelay is how long the condition for a step of a removal must last. It exceeds the time between the choice of a group and the
// commit of a declaration or a move.
const removalDelay = 10 * time.Second

// discardDelay lets a replica that has just caught up mark itself as empty, before the others are deleted.
const discardDelay = removalDelay + 2*groupsEvery

// keyRemoved is the stable store key that marks a replica of a removed group as empty. Its value is the removal's EmptyAt.
var keyRemoved = []byte("Removed")

// GroupRemoval removes the empty groups that were created on demand, from level 7. The definitions never prove that a group is empty,
// because any disk can go back in time, so a replica is deleted only after a look at its state. docs/internals/membership.md has the steps.
type GroupRemoval struct {
	Meta    *meta.Meta
	Engines *Engines
	Alive   func(serverID string) bool
	Stable  func(group uint64) raft.StableStore
	Replica func(ctx context.Context, serverID string, group uint64) (peer.Replica, error)
	Reverts *revert.Record

	since, before map[removalStep]time.Time // when each step became due, as of this pass and the previous one
}

type removalStep struct {
	name         string
	group, epoch uint64
}

// due reports whether a step was also due in each pass of the last removalDelay.
func (r *GroupRemoval) due(name string, info meta.GroupInfo) bool {
	return r.dueFor(name, info) >= removalDelay
}

// dueFor returns how long a step has been due without a break.
func (r *GroupRemoval) dueFor(name string, info meta.GroupInfo) time.Duration {
	step := removalStep{name, info.ID, info.Life}
	since, known := r.before[step]
	if !known {
		since = time.Now()
	}
	r.since[step] = since
	return time.Since(since)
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
	inUse := r.Meta.GroupsInUse()
	for _, info := range append(r.Meta.Groups(), r.Meta.UnlistedGroups()...) {
		var err error
		if same := func(other meta.GroupInfo) bool { return other.ID == info.ID }; !info.Removed() {
			err = r.remove(ctx, g, info, slices.ContainsFunc(inUse, same))
		} else if _, open := g.host.Group(info.ID); open || !g.without[info.ID] {
			err = r.discard(ctx, g, info)
		}
		if err != nil && r.due("warn", info) {
			g.logger.Warn("failed to remove an empty queue group; will retry", "group", info.ID, "error", err)
			delete(r.since, removalStep{"warn", info.ID, info.Life})
		}
	}
}

// remove takes the next step for a group that no leader has found empty yet.
func (r *GroupRemoval) remove(ctx context.Context, g *Groups, info meta.GroupInfo, inUse bool) error {
	unused := info.Unlisted || (!inUse && info.Size != r.Meta.Replicas())
	if unused && !info.Unlisted && !r.hasLeader(ctx, info) && r.due("unlist", info) {
		g.logger.Info("unlisting an empty queue group that has no leader", "group", info.ID)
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

// hasLeader asks the replicas, because a running node's replica may be closed.
func (r *GroupRemoval) hasLeader(ctx context.Context, info meta.GroupInfo) bool {
	if leader, _ := r.Engines.Leader(info.ID); leader != "" {
		return true
	}
	return slices.ContainsFunc(info.Replicas, func(id string) bool {
		s, ok := r.status(ctx, id, info.ID)
		return ok && s.State == "leader"
	})
}

// status returns the status of a node's replica, and false if the node is down, or its replica is closed or does not respond.
func (r *GroupRemoval) status(ctx context.Context, serverID string, id uint64) (peer.Replica, bool) {
	if !r.Alive(serverID) {
		return peer.Replica{}, false
	}
	s, err := r.Replica(ctx, serverID, id)
	return s, err == nil
}

// relist reports a group as having orphans. If its content is something else, Groups.reportOrphans corrects that.
func (r *GroupRemoval) relist(ctx context.Context, g *Groups, info meta.GroupInfo) error {
	g.logger.Warn("listing a queue group again, because it is not empty", "group", info.ID)
	return r.Meta.SetOrphans(ctx, info.ID, true)
}

// recreate recovers a group whose replica on this node has no data, if the group is unused or this node has deleted it as empty.
// The meta group has then gone back to before the removal, and a queue that had left the group cannot be taken back until it has a leader.
func (r *GroupRemoval) recreate(ctx context.Context, g *Groups, info meta.GroupInfo, s group.Status, unused bool) error {
	removed, err := r.mark(info.ID)
	switch {
	case err != nil:
		return err
	case s.Last > 0 && removed > 0:
		return r.unmark(ctx, g, info.ID)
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

// discard deletes this node's replica of a removed group, if it is empty and no other replica needs it to catch up. A replica that is left
// with messages has therefore gone back in time. If it is elected, it relists the group. Otherwise it is kept and reported.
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
	if _, _, leads := r.Engines.Engine(info.ID); leads && !isEmpty(replica) {
		return r.relist(ctx, g, info)
	}
	s := replica.Status()
	others := slices.DeleteFunc(slices.Concat(s.Replicas, s.Learners), func(id string) bool {
		return id == g.self || g.forgotten(id) || r.hasNoData(ctx, g, id, info.ID)
	})
	stranded := len(others)+1 <= len(s.Replicas)/2
	empty, err := r.markIfEmpty(ctx, g, info, replica, stranded)
	switch {
	case err != nil:
		return err
	case !info.Hosts(g.self) && stranded && s.Last <= info.EmptyAt && peer.RecoveryEpochOf(s.Term) <= info.Life: // the group had replaced it
	case !empty && stranded:
		r.reportKept(info)
		return nil
	case !empty, !stranded && slices.ContainsFunc(others, func(id string) bool { return !r.caughtUp(ctx, id, info, s.Last) }):
		return nil
	}
	goesLast := s.Leader == g.self && len(others) > 0 // spares the others an election
	if r.dueFor("discard", info) < discardDelay || goesLast || !g.current(ctx) {
		return nil
	}
	if now, _ := r.Meta.Group(info.ID); now.EmptyAt != info.EmptyAt {
		return nil
	}
	err = group.Delete(replica)
	g.without[info.ID] = err == nil
	return err
}

// markIfEmpty reports whether a replica of a removed group is known to be empty. It stores that for a replica that restarts and is then
// stranded, and so cannot apply its log. Later entries have no messages, because the group would have been relisted and the mark removed.
func (r *GroupRemoval) markIfEmpty(ctx context.Context, g *Groups, info meta.GroupInfo, replica *group.Group, stranded bool) (bool, error) {
	marked, err := r.mark(info.ID)
	if err != nil {
		return false, err
	}
	s, err := r.Replica(ctx, g.self, info.ID)
	switch {
	case err != nil || !isEmpty(replica):
		return false, err
	case (s.Applied != s.Last && s.Committed < info.EmptyAt) || !r.due("mark", info):
		return stranded && marked == info.EmptyAt, nil
	case marked != info.EmptyAt:
		return true, r.Stable(info.ID).SetUint64(keyRemoved, info.EmptyAt)
	}
	return true, nil
}

// unmark removes the mark of a replica whose group is listed again. A node that is still starting may not know of the removal yet.
func (r *GroupRemoval) unmark(ctx context.Context, g *Groups, id uint64) error {
	if !g.current(ctx) {
		return nil
	}
	if now, _ := r.Meta.Group(id); now.Removed() {
		return nil
	}
	return r.Stable(id).SetUint64(keyRemoved, 0)
}

// mark returns the value of keyRemoved, or 0.
func (r *GroupRemoval) mark(id uint64) (uint64, error) {
	value, err := r.Stable(id).GetUint64(keyRemoved)
	if err != nil && err.Error() == stable.ErrNotFound.Error() { // Raft's stores agree only on the text
		return 0, nil
	}
	return value, err
}

// caughtUp reports whether another node's replica of a removed group can do without this node's, whose log ends at last.
func (r *GroupRemoval) caughtUp(ctx context.Context, serverID string, info meta.GroupInfo, last uint64) bool {
	s, ok := r.status(ctx, serverID, info.ID)
	return ok && (s.Committed >= info.EmptyAt || (s.Applied == last && s.Last == last))
}

func (r *GroupRemoval) reportKept(info meta.GroupInfo) {
	if r.due("report", info) {
		r.Reverts.Note(revert.Event{
			Cause: "replica_of_removed_group",
			What:  fmt.Sprintf("this node had a replica of the removed queue group %d that may have messages, and has kept it", info.ID),
			Loss: "none, unless a queue that has moved out of that group lacks messages; recover_queues --force on this node then " +
				"brings back the replica's messages, including those that were consumed since",
		})
	}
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
