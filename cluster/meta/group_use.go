package meta

import (
	"context"
	"slices"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/topology"
	pb "github.com/warrenmq/warren/proto"
)

// maxRemovedGroups limits how many removed groups are remembered. A node that has missed more removals adds such a group again.
const maxRemovedGroups = 1024

// GroupsInUse lists the groups that have a queue, an incoming move, MQTT state or orphans.
func (ls *localState) GroupsInUse() (list []GroupInfo) {
	ls.fsm.view(func(s *state) {
		list = slices.DeleteFunc(s.sortedGroups(), func(g GroupInfo) bool { return !s.inUse(g) })
	})
	return list
}

func (s *state) inUse(g GroupInfo) bool {
	return g.Orphans || s.topology.CountIn(g.ID) > 0 || s.mqtt.UsesGroup(g.ID) ||
		slices.ContainsFunc(s.topology.MovingQueues(), func(q *topology.Queue) bool { return q.Move().To == g.ID })
}

// UnlistedGroups lists the groups that are being removed, and the latest removed ones.
func (ls *localState) UnlistedGroups() (list []GroupInfo) {
	ls.fsm.view(func(s *state) {
		list = append(slices.DeleteFunc(s.groupsWithReplicas(), func(g GroupInfo) bool { return !g.Unlisted }), s.removed...)
	})
	return list
}

// RemoveGroup unlists a group, unless it is in use. See GroupInfo.EmptyAt, which is 0 for a group without a leader.
func (ga *groupAdmin) RemoveGroup(ctx context.Context, group, emptyAt uint64) error {
	if err := level.Require("removing a queue group", level.Seventh, ga.local.Level()); err != nil {
		return err
	}
	return ga.proposer.change(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_RemoveGroup{RemoveGroup: &pb.MetaRemoveGroup{Group: group, EmptyAt: emptyAt}}})
}

// groupRemover is the part of the state machine that removes groups, and undoes that.
type groupRemover struct{ *state }

func (s groupRemover) remove(c *pb.MetaRemoveGroup) error {
	g, known := s.groups[c.GetGroup()]
	if err := level.Require("removing a queue group", level.Seventh, s.level); err != nil || !known || s.inUse(g) {
		return err
	}
	g.Unlisted, g.EmptyAt = true, c.GetEmptyAt()
	s.groups[g.ID] = g
	if g.Removed() {
		delete(s.groups, g.ID)
		s.removed = append(slices.Clone(s.removed[max(len(s.removed)+1-maxRemovedGroups, 0):]), g)
	}
	return nil
}

func (s groupRemover) find(id uint64) (GroupInfo, bool) {
	g, known := s.groups[id]
	for i := 0; !known && id != 0 && i < len(s.removed); i++ {
		if s.removed[i].ID == id {
			return s.removed[i], true
		}
	}
	return g, known
}

// relist undoes the removal of a group, if there was one.
func (s groupRemover) relist(id uint64, eff *effects) {
	g, _ := s.find(id)
	if g.Unlisted {
		g.Unlisted, g.EmptyAt, eff.groups = false, 0, true
		s.groups[id], s.removed = g, slices.DeleteFunc(slices.Clone(s.removed), func(g GroupInfo) bool { return g.ID == id })
	}
}

// relistFor relists each group that a declaration or a move had chosen just before the group's removal.
func (s groupRemover) relistFor(changes []topology.Change, eff *effects) {
	for i := range changes {
		if c := &changes[i]; c.Queue != nil && c.Kind != topology.QueueRemoved {
			s.relist(c.Queue.Group, eff)
			if c.Queue.Move().Active {
				s.relist(c.Queue.Move().To, eff)
			}
		}
	}
}

// relistForMQTT relists each group that a move of MQTT state had chosen just before the group's removal.
func (s groupRemover) relistForMQTT(eff *effects) {
	for id := range s.mqtt.UsedGroups {
		s.relist(id, eff)
	}
}

// RequiredGroups lists the groups that an operation may wait for. It omits those that are not in use and have no running majority.
// An unused group with a majority counts, because it can still be finishing a transaction or the dead letters of a deleted queue.
func (nr *nodeRemover) RequiredGroups() []GroupInfo { return nr.requiredGroups(nr.cfg.living()) }

func (nr *nodeRemover) requiredGroups(alive map[string]bool) (list []GroupInfo) {
	nr.fsm.view(func(s *state) {
		list = slices.DeleteFunc(s.sortedGroups(), func(g GroupInfo) bool { return !s.requires(g, alive) })
	})
	return list
}

func (s *state) requires(g GroupInfo, alive map[string]bool) bool {
	return mostLive(g.Replicas, alive) || s.inUse(g)
}

// warnUnverified names the groups on a server that its removal does not wait for, although no leader has found them empty.
func (nr *nodeRemover) warnUnverified(id string) {
	var ids []uint64
	alive := nr.cfg.living()
	nr.fsm.view(func(s *state) {
		for _, g := range hosted(s.groupsWithReplicas(), id) {
			if !s.requires(g, alive) {
				ids = append(ids, g.ID)
			}
		}
	})
	if len(ids) > 0 {
		nr.cfg.Logger.Warn("removing a node that has replicas of unused queue groups without a majority; "+
			"commit decisions and pending dead letters of deleted queues in these groups can be lost", "node", id, "queue_groups", ids)
	}
}
