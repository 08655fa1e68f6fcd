package balancing

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cmd/node/internal/balancing/plan"
	"github.com/warrenmq/warren/internal/moveplan"
)

// spreadFor is how long Run follows one plan.
const spreadFor = 5 * time.Second

// Spreader moves single queues to the nodes that lead too few. It does not pin them. It implements moveplan.Spreader.
type Spreader struct {
	Config
	unfinished chan moveplan.Spread
}

// NewSpreader returns a Spreader. Run performs its background work.
func NewSpreader(cfg Config) *Spreader { return &Spreader{cfg, make(chan moveplan.Spread, 1)} }

// KeepSpreading implements moveplan.Spreader.
func (s *Spreader) KeepSpreading(r moveplan.Spread) {
	select {
	case s.unfinished <- r:
	default: // an equal request is already waiting
	}
}

// Run finishes the requests of KeepSpreading until ctx ends.
func (s *Spreader) Run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case r := <-s.unfinished:
			r.Deadline = time.Now().Add(spreadFor)
			switch shares, err := s.SpreadQueues(ctx, r); {
			case ctx.Err() != nil:
			case err != nil:
				s.Logger.Warn("cannot finish the rebalance; run it again", "error", err)
			case len(shares) > 0:
				s.KeepSpreading(r)
			}
		}
	}
}

// SpreadQueues implements moveplan.Spreader.
func (s *Spreader) SpreadQueues(ctx context.Context, r moveplan.Spread) (shares []moveplan.Share, err error) {
	if _, refusal := s.moving(); refusal != nil {
		return nil, nil // only whole groups can move in this cluster
	}
	p := s.plan(r)
	for id, g := range p.missing {
		if !r.DryRun && slices.ContainsFunc(p.moves, func(m plan.Move) bool { return m.To == id }) {
			err = cmp.Or(err, s.addGroup(ctx, p.known, g.Preferred, g.Size))
		}
	}
	if len(p.missing) > 0 && !r.DryRun {
		p = s.plan(r)
	}
	left := make(map[queue.ID]uint64)
	for _, m := range p.moves {
		left[m.Queue] = m.To
	}
	if err == nil && !r.DryRun {
		err = s.move(ctx, left, plan.SpreadReason, r.Deadline)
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
	if len(left) < len(p.moves) {
		return shares, nil // the next request tries the failed queues again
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

func (s *Spreader) plan(r moveplan.Spread) *spreadPlan {
	p := &spreadPlan{
		sources: make(map[queue.ID]uint64), leaders: make(map[uint64]string), known: s.Meta.Groups(), missing: make(map[uint64]meta.GroupInfo),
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
			if len(from.Queues) > 0 && !slices.ContainsFunc(groups, fits) {
				id := math.MaxUint64 - uint64(len(p.missing))
				p.missing[id], p.leaders[id] = meta.GroupInfo{Preferred: n.ID, Size: count}, n.Name
				groups = append(groups, plan.Group{ID: id, Node: n.Name, Replicas: plan.Replicas{Requested: count, Placed: min(count, len(nodes))}})
			}
		}
	}
	p.moves = append(p.moves, plan.Spread(groups, s.QueuesPerGroup)...)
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
					p.moves = append(p.moves, plan.Move{Queue: q.ID, To: m.To})
				}
			}
			fixed := staysPut(q) || m.Active || m.Separated() || (m.Pinned && !r.Unpinned)
			groups[in].Queues = append(groups[in].Queues, plan.Queue{ID: q.ID, Fixed: fixed, Alone: t.Settings(q).Deduplication.Enabled()})
			p.sources[q.ID] = q.Group
		}
	}
}
