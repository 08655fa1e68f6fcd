package meta

import "github.com/warrenmq/warren/broker/topology"

// A node that starts restores its latest snapshot, and applies all later entries again. A small entry can cause much work, such as the change
// of a policy that matches every queue. The work therefore counts toward the next snapshot too. These constants give it in bytes of a
// snapshot that take about as long to write.
const (
	entryCost = 512 // reading an entry and calling the watchers
	// changeCost is for an object that is changed or removed. It exceeds the usual size of an object in a snapshot, so that removing
	// most of a large state causes a snapshot. A new object needs no such cost, because its definition is in the entry.
	changeCost = 256
	workCost   = 64 // one unit of topology.Topology.Work
)

// effort holds the counters from whose difference replayCost gets the work that topology.Changes do not show.
type effort struct {
	work    uint64
	records int64 // permissions, MQTT sessions and retained messages
}

func (s *state) effort() effort {
	mqtt := s.mqtt.Stats()
	return effort{s.topology.Work(), int64(len(s.permissions.values)+len(s.topics.values)+mqtt.Sessions) + mqtt.RetainedMessages}
}

// replayCost estimates what it costs to apply an entry of the given size again, in bytes.
func replayCost(size int, before, after effort, eff *effects) int64 {
	changed := max(before.records-after.records, 0) + int64(len(eff.evictions))
	for i := range eff.changes {
		switch eff.changes[i].Kind {
		case topology.QueueAdded, topology.ExchangeAdded, topology.BindingAdded:
		default:
			changed++
		}
	}
	return int64(size) + entryCost + changed*changeCost + int64(after.work-before.work)*workCost
}
