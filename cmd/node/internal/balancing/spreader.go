package balancing

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cmd/node/internal/balancing/plan"
	"github.com/warrenmq/warren/internal/moveplan"
)

// In the background, a Spreader follows each plan for spreadFor, and gives up after spreadLimit.
const spreadFor, spreadLimit = 5 * time.Second, 30 * time.Minute

// Spreader moves single queues to the nodes that lead too few. It does not pin them. It implements moveplan.Spreader.
type Spreader struct {
	Config
	unfinished chan moveplan.Spread
}

// NewSpreader returns a Spreader. Run performs its background work.
func NewSpreader(cfg Config) *Spreader { return &Spreader{cfg, make(chan moveplan.Spread, 1)} }

// KeepSpreading implements moveplan.Spreader.
func (s *Spreader) KeepSpreading(r moveplan.Spread) {
	for {
		select {
		case s.unfinished <- r:
			return
		case <-s.unfinished: // the newer request replaces a waiting one
		}
	}
}

// Run finishes the requests of KeepSpreading until ctx ends.
func (s *Spreader) Run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case r := <-s.unfinished:
			if err := s.finish(ctx, r); err != nil && ctx.Err() == nil {
				s.Logger.Warn("cannot finish the rebalance; run it again", "error", err)
			}
		}
	}
}

// finish repeats a request until no queue is left to move. It yields to a newer request, and to an operator who transfers a leadership.
func (s *Spreader) finish(ctx context.Context, r moveplan.Spread) error {
	before, end := s.Meta.Groups(), time.Now().Add(spreadLimit)
	transferred := func(g meta.GroupInfo) bool {
		return g.Chosen && slices.ContainsFunc(before, func(old meta.GroupInfo) bool { return old.ID == g.ID && old.Preferred != g.Preferred })
	}
	for ctx.Err() == nil && len(s.unfinished) == 0 && !slices.ContainsFunc(s.Meta.Groups(), transferred) {
		if r.Deadline = time.Now().Add(spreadFor); r.Deadline.After(end) {
			return context.DeadlineExceeded
		}
		if shares, err := s.SpreadQueues(ctx, r); err != nil || len(shares) == 0 {
			return err
		}
	}
	return nil
}

// SpreadQueues implements moveplan.Spreader.
func (s *Spreader) SpreadQueues(ctx context.Context, r moveplan.Spread) (shares []moveplan.Share, err error) {
	p := s.plan(r, true, nil)
	var sizes map[queue.ID]uint64
	if len(p.moves) > 0 {
		measuring, cancel := context.WithTimeout(ctx, spreadFor/3) // the rest is for the moves
		defer cancel()
		sizes = s.Sizes(measuring, slices.Sorted(maps.Keys(p.sources)))
		p = s.plan(r, true, sizes)
	}
	if r.DryRun {
		return p.count(nil, p.targets()), nil
	}
	for id, g := range p.missing {
		if slices.ContainsFunc(p.moves, func(m plan.Move) bool { return m.To == id }) {
			if err := s.addGroup(ctx, p.known, g.Preferred, g.Size); err != nil {
				return p.count(nil, p.targets()), err
			}
		}
	}
	// After a failure, the next plan gives the share to other queues.
	for p = s.plan(r, false, sizes); len(p.moves) > 0; p = s.plan(r, false, sizes) {
		left := p.targets()
		err = s.move(ctx, left, r.Tried, plan.SpreadReason, r.Deadline)
		if shares = p.count(shares, left); err == nil || ctx.Err() != nil || !time.Now().Before(r.Deadline) {
			break
		}
	}
	if active, _ := s.moving(); err != nil && (active > 0 || slices.ContainsFunc(shares, func(x moveplan.Share) bool { return x.Moved > 0 })) {
		s.Logger.Warn("cannot move a queue to rebalance; skipping it", "error", err)
		return shares, nil
	}
	return shares, err
}

// spreadPlan is a list of moves, and the state of the cluster on which it rests.
type spreadPlan struct {
	moves   []plan.Move
	sources map[queue.ID]uint64       // the group of each selected queue
	leaders map[uint64]string         // node names, by group
	known   []meta.GroupInfo          // the existing groups
	missing map[uint64]meta.GroupInfo // groups that nodes need to take queues of some replica count, by provisional ID
}

func (p *spreadPlan) targets() map[queue.ID]uint64 {
	targets := make(map[queue.ID]uint64)
	for _, m := range p.moves {
		targets[m.Queue] = m.To
	}
	return targets
}

// count adds the plan's outcome to the shares of earlier plans, whose remaining moves it replaces.
func (p *spreadPlan) count(shares []moveplan.Share, left map[queue.ID]uint64) []moveplan.Share {
	for i := range shares {
		shares[i].Left = 0
	}
	for _, m := range p.moves {
		from, to := p.sources[m.Queue], p.leaders[m.To]
		i := slices.IndexFunc(shares, func(x moveplan.Share) bool { return x.Group == from && x.To == to })
		if i < 0 {
			i, shares = len(shares), append(shares, moveplan.Share{Group: from, From: p.leaders[from], To: to})
		}
		if left[m.Queue] != 0 {
			shares[i].Left++
		} else {
			shares[i].Moved++
		}
	}
	return shares
}

// plan chooses the moves. Their targets are existing groups, unless newGroups is set.
func (s *Spreader) plan(r moveplan.Spread, newGroups bool, sizes map[queue.ID]uint64) *spreadPlan {
	p := &spreadPlan{
		sources: make(map[queue.ID]uint64), leaders: make(map[uint64]string), known: s.Meta.Groups(), missing: make(map[uint64]meta.GroupInfo),
	}
	if _, refusal := s.moving(); refusal != nil {
		return p // only whole groups can move in this cluster
	}
	nodes := slices.DeleteFunc(slices.Clone(s.Meta.Nodes()), func(n meta.Node) bool { return n.Drained || !s.Fit(n.ID) })
	eligible := func(name string) bool {
		return slices.ContainsFunc(nodes, func(n meta.Node) bool { return n.Name == name })
	}
	var groups []plan.Group
	for _, info := range p.known {
		g := s.describe(info)
		if g.Closed = g.Closed || !eligible(g.Node); r.DryRun || !eligible(g.Node) {
			g.Node = cmp.Or(r.Leaders[g.ID], g.Node)
		}
		if p.leaders[g.ID] = g.Node; eligible(g.Node) {
			groups = append(groups, g)
		}
	}
	s.Meta.View(func(t *topology.Topology) { p.addQueues(t, groups, r) })
	for _, from := range groups {
		for _, n := range nodes {
			count := from.Replicas.Count()
			fits := func(g plan.Group) bool {
				return g.Node == n.Name && g.Replicas.Count() == count && g.Replicas.Requested >= from.Replicas.Requested
			}
			if newGroups && len(from.Queues) > 0 && !slices.ContainsFunc(groups, fits) {
				id := math.MaxUint64 - uint64(len(p.missing))
				p.missing[id], p.leaders[id] = meta.GroupInfo{Preferred: n.ID, Size: count}, n.Name
				groups = append(groups, plan.Group{ID: id, Node: n.Name, Replicas: plan.Replicas{Requested: count, Placed: min(count, len(nodes))}})
			}
		}
	}
	p.moves = append(p.moves, plan.Spread(groups, s.QueuesPerGroup, sizes)...)
	return p
}

// addQueues lists the selected queues in their groups. A moving queue counts for its target.
func (p *spreadPlan) addQueues(t *topology.Topology, groups []plan.Group, r moveplan.Spread) {
	for i := range groups {
		groups[i].Count, groups[i].Reserved = t.CountIn(groups[i].ID), t.Reserved(groups[i].ID)
		for _, q := range t.QueuesIn(groups[i].ID) {
			if q.Hidden() || !r.Selects(q.VHost, q.Name, q.Type()) {
				continue
			}
			m, in := q.Move(), i
			if to := slices.IndexFunc(groups, func(g plan.Group) bool { return m.Active && g.ID == m.To }); to >= 0 {
				if in = to; m.Reason == plan.SpreadReason {
					p.moves, r.Tried[uint64(q.ID)] = append(p.moves, plan.Move{Queue: q.ID, To: m.To}), true
				}
			}
			fixed := staysPut(q) || canceled(q) || m.Active || r.Tried[uint64(q.ID)] || m.Separated() || (m.Pinned && !r.Unpinned)
			groups[in].Queues = append(groups[in].Queues, plan.Queue{ID: q.ID, Fixed: fixed, Alone: t.Settings(q).Deduplication.Enabled()})
			p.sources[q.ID] = q.Group
		}
	}
}
