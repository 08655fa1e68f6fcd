package source

import (
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// drainWait is how long a deleted queue may forward its dead letters before the primary discards them.
const drainWait = 30 * time.Second

// Deletions remembers where the meta group's log has removed queues and routes. A comparison of two exports cannot show that, because an
// object can come and go between two rounds. A snapshot counts as a deletion of everything.
type Deletions struct {
	mu         sync.Mutex
	route      uint64              // the last entry that may have removed a route
	queues     map[uint64]deletion // the last one of a queue in forwarding, by group; key 0 stands for all groups
	forwarding map[queue.ID]bool   // the queues that can have dead letters
}

type deletion struct {
	index uint64
	at    time.Time
}

// Note takes the changes of the entry with the given index, and the resulting definitions. The first change ever must be a Reset.
func (d *Deletions) Note(changes []topology.Change, index uint64, t *topology.Topology) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, c := range changes {
		switch q := c.Queue; {
		case c.Kind == topology.Reset:
			d.route, d.queues, d.forwarding = index, map[uint64]deletion{0: {index, time.Now()}}, make(map[queue.ID]bool)
		case q != nil && q.Group == 0:
		case c.Kind == topology.QueueRemoved && d.forwarding[q.ID]:
			d.merge()
			d.route, d.queues[q.Group] = index, deletion{max(index, 1), time.Now()} // the index is 0 below level 6
			delete(d.forwarding, q.ID)
		case c.Kind == topology.QueueAdded, c.Kind == topology.QueueChanged:
			if q.Hidden() || t.Settings(q).DeadLetters {
				d.forwarding[q.ID] = true
			}
			if c.Kind == topology.QueueChanged && d.forwarding[q.ID] {
				d.route = index
			}
		case c.Kind == topology.QueueRemoved, c.Kind == topology.BindingRemoved, c.Kind == topology.ExchangeRemoved, c.Kind == topology.ExchangeChanged:
			d.route = index
		}
	}
}

// merge replaces the deletions that have expired by one for all groups, so that a node that serves no rounds does not collect them.
func (d *Deletions) merge() {
	for group, last := range d.queues {
		if all := d.queues[0]; group != 0 && time.Since(last.at) >= drainWait {
			d.queues[0] = deletion{max(all.index, last.index), all.at}
			delete(d.queues, group)
		}
	}
}

// after reports whether an entry after the index since has removed a route, or a queue that one of the absent groups may still be draining.
func (d *Deletions) after(since uint64, absent []uint64, logger *slog.Logger) (route, draining bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for group, last := range d.queues {
		unproven := last.index > since && len(absent) > 0 && (group == 0 || slices.Contains(absent, group))
		if time.Since(last.at) < drainWait {
			draining = draining || unproven
		} else if delete(d.queues, group); unproven {
			logger.Warn("the standby no longer waits for empty queue groups without a leader; "+
				"if queues were deleted in them, it lacks their pending dead letters", "queue_groups", absent)
		}
	}
	return d.route > since, draining
}
