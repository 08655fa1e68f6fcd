package collect

import (
	"context"
	"slices"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/metrics"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/meta"
)

// Moves collects the statistics of moves between queue groups.
type Moves struct {
	Meta    *meta.Meta
	Engines *cluster.Engines
}

// Collect adds the metric of active moves.
func (m Moves) Collect(f *metrics.Families) {
	var moving []*topology.Queue
	m.Meta.View(func(t *topology.Topology) { moving = t.MovingQueues() })
	led := m.Engines.Led()
	moving = slices.DeleteFunc(moving, func(q *topology.Queue) bool { return !slices.Contains(led, q.Group) })
	f.Gauge("warren_queues_moving", "Queues that this node leads and that are moving to another queue group.", float64(len(moving)))
}

// addHeld adds the queues that a move is holding, which their engines do not list.
func (m Moves) addHeld(ctx context.Context, byID map[queue.ID]leader.Figures) {
	for group, engine := range m.Engines.All() {
		if group == cluster.TransientGroup {
			continue
		}
		var missing []queue.ID
		m.Meta.View(func(t *topology.Topology) {
			for _, q := range t.QueuesIn(group) {
				if _, listed := byID[q.ID]; !listed && q.Move().Number > 0 {
					missing = append(missing, q.ID)
				}
			}
		})
		if len(missing) == 0 {
			continue
		}
		if held, err := engine.StatsOf(ctx, missing); err == nil { // otherwise the scrape omits these queues
			for _, f := range held {
				byID[f.Queue] = f
			}
		}
	}
}
