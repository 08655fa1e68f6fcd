package management

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/auditlog"
	"github.com/warrenmq/warren/broker/management/internal/moves"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/dryrun"
	"github.com/warrenmq/warren/internal/health"
	"github.com/warrenmq/warren/internal/moveplan"
	"github.com/warrenmq/warren/internal/wait"
)

// rebalanceAPI spreads the leaders of queue groups across the nodes.
type rebalanceAPI struct {
	defs        api.Catalog
	audit       *auditlog.Log
	peers       nodequery.Client
	nodes       api.NodeSet
	replicas    Replicas
	balancer    Balancer
	queues      QueueBalancer     // may be nil
	spreader    moveplan.Spreader // may be nil
	local       Local
	timeout     time.Duration
	queueGroups *groupAPI
}

func (s *rebalanceAPI) routes() []api.Route {
	return []api.Route{
		{Match: "POST /api/rebalance/queues", Tag: api.Administrator, Cost: api.Total, DryRun: api.AccessOnly, Handler: s.rebalanceAll},
		{
			Match: "POST /api/warren/rebalance", Tag: api.Administrator, DryRun: api.Sandboxed,
			Cost: api.Total, Handler: s.rebalanceSelected, Selects: true, Body: "type:string vhost_pattern:string queue_pattern:string pack:boolean dry_run:boolean",
			Response: rebalanceJSON{},
		},
	}
}

// Balancer moves the leaders of queue groups. Nodes are identified by name.
type Balancer interface {
	// SpreadLeaders chooses group leaders so that each node leads a similar number of the selected queues. It returns the chosen leader of
	// every group that has selected queues or was reassigned, unless no node is eligible to lead that group.
	SpreadLeaders(ctx context.Context, loads map[uint64]GroupLoad) (map[uint64]string, error)
	// Transfer starts one attempt to transfer a group's leadership. It does nothing unless this node is the leader.
	Transfer(group uint64, to string)
	// Ineligible returns the reason why a node cannot lead, such as "down" or "drained". It returns "" for an eligible node.
	Ineligible(node string) string
}

// GroupLoad describes a queue group's state before a rebalance.
type GroupLoad struct {
	Selected int    // number of the group's queues selected by the request
	Leader   string // "": none
}

// rebalanceJSON is the outcome of a rebalance. Its counts include only the selected queues.
type rebalanceJSON struct {
	Complete     bool              `json:"complete"`
	LargestGroup int               `json:"largest_group"` // number of queues in the largest group before the rebalance
	Nodes        []leaderShareJSON `json:"nodes"`
	Pending      []pendingMoveJSON `json:"pending"`

	// With pack, these describe the queues that have not moved yet. The list is cut off at maxListedMoves.
	QueuesToMove int               `json:"queues_to_move,omitempty"`
	Moves        []queueToMoveJSON `json:"moves,omitempty"`
}

type leaderShareJSON struct {
	Name         string `json:"name"`
	Queues       int    `json:"queues"`
	QueuesBefore int    `json:"queues_before"`
	Ineligible   string `json:"ineligible"` // the reason why the node cannot lead; "" for an eligible node
}

// pendingMoveJSON describes a group whose leadership has not yet moved to the assigned node.
type pendingMoveJSON struct {
	Group  uint64 `json:"group"`
	Queues int    `json:"queues"`
	Leader string `json:"leader"` // "": none
	Target string `json:"target"` // "" if no node is eligible to lead the group, in which case no transfer is pending
	Reason string `json:"reason"`
	Split  bool   `json:"split,omitempty"` // the queues move to another group, and this group keeps its leader
}

const (
	// rebalancePoll is the interval for checking the leaders and repeating transfer requests during a rebalance.
	rebalancePoll = 200 * time.Millisecond
	// reportTime is the part of the request timeout reserved for building the rebalance report. It allows for the 2 s that an unresponsive
	// node adds.
	reportTime = 2500 * time.Millisecond
)

// rebalanceAll serves RabbitMQ's rebalance route. Clients expect 204 even while leaders are still moving, so unfinished
// groups are reported in Warning headers.
func (s *rebalanceAPI) rebalanceAll(w http.ResponseWriter, r *http.Request, _ api.Params) error {
	report, err := s.rebalance(r, moves.EveryQueue(), true)
	if err != nil {
		return api.Unavailable(err)
	}
	const maxWarnings = 10
	for _, p := range report.Pending[:min(len(report.Pending), maxWarnings)] {
		api.AddWarning(w, fmt.Sprintf("the rebalance is not finished (pending groups: %d); group %d: %s", len(report.Pending), p.Group, p.Reason))
	}
	return api.Done(w, false)
}

// rebalanceSelected rebalances the queues selected by queue type and name patterns. It always responds with the rebalance report.
func (s *rebalanceAPI) rebalanceSelected(w http.ResponseWriter, r *http.Request, _ api.Params) error {
	f, err := api.Body(r)
	if err != nil {
		return err
	}
	x, reason := moves.SelectionIn(f)
	pack, notBoolean := f.Bool("pack")
	if reason = cmp.Or(reason, notBoolean); reason != "" {
		return api.BadRequest(reason)
	}
	var report rebalanceJSON
	switch dryRun := dryrun.Active(r.Context()); {
	case !pack && !dryRun:
		report, err = s.rebalance(r, x, false)
	case s.queues == nil:
		return api.BadRequest("this server supports neither pack nor dry_run")
	case pack:
		report, err = s.pack(r, x, dryRun)
	default:
		report, err = s.preview(r.Context(), x)
	}
	if err != nil {
		return api.Unavailable(err)
	}
	return api.Reply(w, report)
}

// rebalance distributes the leaders of the selected queues evenly. It waits until the transfers finish or the time runs out. If the
// client will not repeat its request, the remaining queues must move in the background.
func (s *rebalanceAPI) rebalance(r *http.Request, x moves.Selection, background bool) (rebalanceJSON, error) {
	ctx := r.Context()
	waiting, cancel := context.WithTimeout(ctx, s.timeout-min(reportTime, s.timeout/2))
	defer cancel()
	loads, err := s.groupLoads(waiting, x)
	if err == nil && x.IsEverything() {
		if err = s.replicas.Rebalance(ctx); err == nil && s.queues != nil {
			err = s.queues.UnpinQueues(ctx)
		}
	}
	if err != nil {
		return rebalanceJSON{}, err
	}
	targets, err := s.balancer.SpreadLeaders(ctx, loads)
	if err != nil {
		return rebalanceJSON{}, err
	}
	s.audit.Record(r, "queues.rebalance", "type", x.Kind, "vhosts", x.VHosts, "queues", x.Queues)
	request := moveplan.Spread{Selects: x.Selects, Leaders: targets, Tried: map[uint64]bool{}}
	if request.Deadline, _ = waiting.Deadline(); background && s.spreader != nil {
		defer s.spreader.KeepSpreading(request)
	}
	for {
		s.peers.Query(waiting, nodequery.Request{Kind: nodequery.Rebalance, Leaders: targets})
		report := s.rebalanceReport(s.queueGroups.groupStatuses(s.queueGroups.clusterViews(ctx)), loads, targets)
		if !slices.ContainsFunc(report.Pending, func(p pendingMoveJSON) bool { return p.Target != "" }) {
			s.spread(ctx, request, &report)
			return report, nil
		}
		if !wait.Sleep(waiting, rebalancePoll) {
			return report, nil
		}
	}
}

// spread moves single queues where whole groups have left the counts uneven, and adds the outcome to the report.
func (s *rebalanceAPI) spread(ctx context.Context, request moveplan.Spread, report *rebalanceJSON) {
	if s.spreader == nil {
		return
	}
	shares, err := s.spreader.SpreadQueues(ctx, request)
	for _, x := range shares {
		report.shift(x.From, x.To, x.Moved)
		p := pendingMoveJSON{x.Group, x.Left, x.From, x.To, "the queues are still moving to " + x.To, true}
		if err != nil {
			p.Target, p.Reason = "", err.Error()
		}
		if x.Left > 0 {
			report.Pending, report.Complete = append(report.Pending, p), false
		}
	}
}

// shift counts queues for another leader.
func (r *rebalanceJSON) shift(from, to string, queues int) {
	for i, n := range r.Nodes {
		if n.Name == from {
			r.Nodes[i].Queues -= queues
		}
		if n.Name == to {
			r.Nodes[i].Queues += queues
		}
	}
}

// groupLoads finds the leader of every group and counts its selected queues.
func (s *rebalanceAPI) groupLoads(ctx context.Context, x moves.Selection) (map[uint64]GroupLoad, error) {
	barrier, cancel := context.WithTimeout(ctx, api.CatchUpTime)
	defer cancel()
	if err := s.defs.Current(barrier); err != nil {
		return nil, fmt.Errorf("a rebalance needs a majority of the nodes: %w", err)
	}
	selected := make(map[uint64]int)
	s.defs.View(func(t *topology.Topology) {
		for _, vhost := range t.VHosts() {
			for _, q := range t.Queues(vhost) {
				if q.Group != 0 && x.Selects(q.VHost, q.Name, q.Type()) {
					selected[q.Group]++
				}
			}
		}
	})
	loads := make(map[uint64]GroupLoad)
	for _, g := range s.queueGroups.groupStatuses(s.queueGroups.clusterViews(ctx)) {
		loads[g.ID] = GroupLoad{Selected: selected[g.ID], Leader: g.Leader}
	}
	return loads, nil
}

// transferLeaders starts to transfer each group that this node leads to its node in targets, or else to its preferred leader.
func (s *rebalanceAPI) transferLeaders(targets map[uint64]string) {
	for _, group := range slices.Sorted(maps.Keys(targets)) {
		s.balancer.Transfer(group, targets[group])
	}
	s.local.Rebalance()
}

func (s *rebalanceAPI) rebalanceReport(groups []groupJSON, loads map[uint64]GroupLoad, targets map[uint64]string) rebalanceJSON {
	report := rebalanceJSON{Nodes: []leaderShareJSON{}, Pending: []pendingMoveJSON{}}
	before, now := make(map[string]int), make(map[string]int)
	for _, g := range groups {
		load := loads[g.ID]
		before[load.Leader] += load.Selected
		now[g.Leader] += load.Selected
		report.LargestGroup = max(report.LargestGroup, load.Selected)
		target := targets[g.ID]
		if (target != "" && target != g.Leader) || (target == "" && load.Selected > 0) {
			report.Pending = append(report.Pending, pendingMoveJSON{g.ID, load.Selected, g.Leader, target, whyPending(&g, target), false})
		}
	}
	for _, name := range s.nodes.Names() {
		report.Nodes = append(report.Nodes, leaderShareJSON{name, now[name], before[name], s.balancer.Ineligible(name)})
	}
	report.Complete = len(report.Pending) == 0
	return report
}

// whyPending explains why a rebalance has not yet made target the leader of group g.
func whyPending(g *groupJSON, target string) string {
	i := slices.IndexFunc(g.Replicas, func(r groupReplicaJSON) bool { return r.Node == target })
	switch {
	case g.Leader == "":
		return "the group has no leader"
	case target == "":
		return "no node with a replica of the group is eligible to lead"
	case i < 0:
		return "the group is still being copied to " + target
	case !g.Replicas[i].Alive:
		return target + " is not responding"
	case g.Replicas[i].State == health.Degraded:
		return "the replica on " + target + " is not ready: " + g.Replicas[i].Reason
	}
	return "the leadership transfer to " + target + " has not succeeded yet"
}
