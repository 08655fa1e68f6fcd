package meta

import (
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/topology"
)

// censusInterval is the age at which the placer takes a new census. It is below unevenTime, so a swap sees the pin that caused the imbalance.
const censusInterval = 10 * time.Second

// census holds the facts about the groups' queues that take a visit of every queue.
type census struct {
	taken   time.Time
	streams map[uint64]int  // by group
	pinned  map[uint64]bool // the groups with a queue that an operator has moved there
}

func takeCensus(t *topology.Topology) census {
	c := census{time.Now(), make(map[uint64]int), make(map[uint64]bool)}
	for _, vhost := range t.VHosts() {
		for q := range t.EachQueueWithPrefix(vhost, "") {
			if q.Stream() {
				c.streams[q.Group]++
			} else if q.Move().Pinned {
				c.pinned[q.Group] = true
			}
		}
	}
	return c
}

// swapWeights returns the counts, by group, that swaps of leaders even out. Where queues are placed one by one, their number says nothing
// about the load, and only the streams depend on swaps.
func (v *view) swapWeights(cfg *Config) map[uint64]int {
	if cfg.PlacesQueues && v.level >= level.Sixth {
		return v.census.streams
	}
	return v.queues
}

// pinned reports whether an operator has chosen the leader of a group, or of one of its queues.
func (v *view) pinned(g GroupInfo) bool { return g.Chosen || v.census.pinned[g.ID] }

// growsGroups reports whether target-group-size adds replicas to whole groups, because single queues cannot move to larger groups.
func (v *view) growsGroups() bool { return v.level < level.Sixth || v.closed }
