package meta

import (
	"slices"

	"github.com/warrenmq/warren/broker/topology"
)

// GroupsInUse lists the groups that have a queue, an incoming move, MQTT state or orphans. Nothing may wait for any other group.
// Such an empty group can still be finishing the work of a deleted queue, so a consistent copy includes it while it has a leader.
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
