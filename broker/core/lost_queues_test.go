package core

import (
	"testing"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

func hostedChange(kind topology.ChangeKind, id queue.ID, lost bool) topology.Change {
	return topology.Change{Kind: kind, Queue: &topology.Queue{ID: id, Home: "n"}, Lost: lost}
}

func TestOnlyTheLossOfItsOwnQueueClosesAClient(t *testing.T) {
	reset := topology.Change{Kind: topology.Reset}
	added := func(id queue.ID) topology.Change { return hostedChange(topology.QueueAdded, id, false) }
	for name, c := range map[string]struct {
		changes []topology.Change
		closed  bool
	}{
		"dropped":                       {[]topology.Change{hostedChange(topology.QueueRemoved, 1, true)}, true},
		"deleted":                       {[]topology.Change{hostedChange(topology.QueueRemoved, 1, false)}, false},
		"another queue dropped":         {[]topology.Change{hostedChange(topology.QueueRemoved, 2, true)}, false},
		"snapshot with only a new one":  {[]topology.Change{reset, added(3)}, true},
		"snapshot with another old one": {[]topology.Change{reset, added(2)}, false},
	} {
		h := hostedQueues{home: leader.EdgeID{Node: "n"}}
		h.apply([]topology.Change{reset, added(1), added(2)})
		var early, late usedQueues
		h.use(&early, 1)
		h.apply(c.changes)
		if reason, raced := h.lossOf(&early), h.use(&late, 1); (reason != nil) != c.closed || raced != c.closed {
			t.Errorf("%s: the reason is %v, and a late use reports %v; want closed = %v", name, reason, raced, c.closed)
		}
	}
}

func TestOnlyLiveQueuesCountTowardAClientsTrackingLimit(t *testing.T) {
	for _, deletes := range []bool{false, true} {
		h := hostedQueues{home: leader.EdgeID{Node: "n"}, live: make(map[queue.ID]*topology.Queue)}
		var u usedQueues
		for id := range queue.ID(3 * maxUsedQueues) {
			h.apply([]topology.Change{hostedChange(topology.QueueAdded, id, false)})
			if h.use(&u, id); deletes {
				h.apply([]topology.Change{hostedChange(topology.QueueRemoved, id, false)})
			}
		}
		if len(u.ids) > maxUsedQueues || u.all == deletes {
			t.Errorf("deletes = %v: %d queues are tracked, and all = %v", deletes, len(u.ids), u.all)
		}
	}
}
