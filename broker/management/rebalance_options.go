package management

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/management/internal/moves"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/moveplan"
)

// QueueBalancer is the optional part of a Balancer that serves the options of a rebalance.
type QueueBalancer interface {
	// PreviewLeaders returns what SpreadLeaders would choose. If unpinned is set, it ignores the pins that Replicas.Rebalance removes.
	PreviewLeaders(loads map[uint64]GroupLoad, unpinned bool) map[uint64]string
	// UnpinQueues lets automatic balancing move the queues that operators have moved.
	UnpinQueues(ctx context.Context) error
	// PlanPacking returns the target group of each selected queue that packing would move.
	PlanPacking(ctx context.Context, selected func(*topology.Queue) bool) (map[queue.ID]uint64, error)
	// Pack moves queues to their targets until the deadline, and deletes those that have arrived from the map.
	Pack(ctx context.Context, targets map[queue.ID]uint64, deadline time.Time) error
}

const maxListedMoves = 1000

type queueToMoveJSON struct {
	VHost string `json:"vhost"`
	Name  string `json:"name"`
	From  uint64 `json:"from_group"`
	To    uint64 `json:"to_group"`
}

// preview reports the counts that a rebalance would reach. The groups and queues whose leader would change are pending.
func (s *rebalanceAPI) preview(ctx context.Context, x moves.Selection) (rebalanceJSON, error) {
	loads, err := s.groupLoads(ctx, x)
	if err != nil {
		return rebalanceJSON{}, err
	}
	targets := s.queues.PreviewLeaders(loads, x.IsEverything())
	report := s.rebalanceReport(s.queueGroups.groupStatuses(s.queueGroups.clusterViews(ctx)), loads, targets)
	s.spread(ctx, moveplan.Spread{Selects: x.Selects, Leaders: targets, Tried: map[uint64]bool{}, DryRun: true, Unpinned: x.IsEverything()}, &report)
	for i, p := range report.Pending {
		if p.Target != "" {
			report.shift(p.Leader, p.Target, p.Queues)
			report.Pending[i].Reason = "this is a dry run"
		}
	}
	return report, nil
}

// pack gathers the selected queues of each node in few groups. It waits until they have moved or the time runs out.
func (s *rebalanceAPI) pack(r *http.Request, x moves.Selection, dryRun bool) (rebalanceJSON, error) {
	ctx, deadline := r.Context(), time.Now().Add(s.timeout-min(reportTime, s.timeout/2))
	loads, err := s.groupLoads(ctx, x)
	if err != nil {
		return rebalanceJSON{}, err
	}
	targets, err := s.queues.PlanPacking(ctx, func(q *topology.Queue) bool {
		return x.IsEverything() || (x.Selects(q.VHost, q.Name, q.Type()) && !q.Move().Pinned)
	})
	if err == nil && !dryRun {
		s.audit.Record(r, "queues.rebalance", "type", x.Kind, "vhosts", x.VHosts, "queues", x.Queues, "pack", true)
		if x.IsEverything() {
			err = s.queues.UnpinQueues(ctx)
		}
		if err == nil {
			err = s.queues.Pack(ctx, targets, deadline)
		}
	}
	if err != nil {
		return rebalanceJSON{}, err
	}
	report := s.rebalanceReport(s.queueGroups.groupStatuses(s.queueGroups.clusterViews(ctx)), loads, nil)
	report.Pending, report.Complete, report.QueuesToMove = []pendingMoveJSON{}, len(targets) == 0, len(targets)
	ids := slices.Sorted(maps.Keys(targets))
	s.defs.View(func(t *topology.Topology) {
		for _, id := range ids[:min(len(ids), maxListedMoves)] {
			if q := t.QueueByID(id); q != nil {
				report.Moves = append(report.Moves, queueToMoveJSON{q.VHost, q.Name, q.Group, targets[id]})
			}
		}
	})
	return report, nil
}
