package observe

import (
	"context"
	"slices"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

// againMost is how many queues of a group an answer about averages names as Again. Of more it says that they are Many:
// to look at all samples of the group is quicker than to send their names to and fro.
const againMost = 256

// averages is a column of Average or AverageRate. A queue without samples has always been as its engine says. One whose
// samples are not all the same is to be asked about again: with each step of time, others of them count.
func (r *Recorder) averages(ctx context.Context, c *Column, since Positions) (all Changes) {
	var noted, forgotten map[uint64][]queue.ID
	r.with(ctx, func() {
		noted = r.readJournal(&since)
		forgotten = r.withoutSamples(noted)
		all.Samples = r.journal.end()
	})
	groups := r.unsampled(ctx, c, since.Groups, forgotten) // Run does not wait for engines
	r.with(ctx, func() {
		thorough := make(map[uint64]*leader.Changes)
		for group, g := range groups {
			switch {
			case c.leavesOut(group):
			case g.Whole || since.Many[group]:
				r.takeSampled(&g)
				thorough[group] = &g
			default:
				r.averageSome(c, &g, slices.Concat(r.takeSampled(&g), noted[group], since.Again[group]))
				groups[group] = g
			}
		}
		r.averageAll(c, thorough)
		for group, g := range thorough {
			groups[group] = *g
		}
		all.Groups = groups
	})
	return all
}

// withoutSamples picks from queues by group.
func (r *Recorder) withoutSamples(ids map[uint64][]queue.ID) map[uint64][]queue.ID {
	picked := make(map[uint64][]queue.ID)
	for group, some := range ids {
		for _, id := range some {
			if r.queues[id] == nil {
				picked[group] = append(picked[group], id)
			}
		}
	}
	return picked
}

// unsampled are the averages as they would be if all queues had always been as they are. For rates, which are 0 then, no engine is asked.
func (r *Recorder) unsampled(ctx context.Context, c *Column, positions map[uint64]uint64, also map[uint64][]queue.ID) map[uint64]leader.Changes {
	if c.Kind == Average {
		return r.valuesSince(ctx, positions, also, false, func(group uint64, f *leader.Figures) float64 {
			if c.leavesOut(group) {
				return 0
			}
			return f.At(c.Sampled)
		})
	}
	groups := make(map[uint64]leader.Changes)
	for group := range r.cfg.Engines() {
		_, known := positions[group]
		g := leader.Changes{Whole: !known}
		for _, id := range also[group] {
			g.Values = append(g.Values, leader.Value{Queue: id})
		}
		groups[group] = g
	}
	return groups
}

// takeSampled takes the queues that have samples out of an answer.
func (r *Recorder) takeSampled(g *leader.Changes) (ids []queue.ID) {
	ids = make([]queue.ID, 0, len(g.Values))
	g.Values = slices.DeleteFunc(g.Values, func(v leader.Value) bool {
		sampled := r.queues[v.Queue] != nil
		if sampled {
			ids = append(ids, v.Queue)
		}
		return sampled
	})
	return ids
}

// averageSome adds some queues to an answer. Of those without samples an engine has told, or the journal will.
func (r *Recorder) averageSome(c *Column, g *leader.Changes, ids []queue.ID) {
	for _, id := range distinct(ids) {
		if q := r.queues[id]; q != nil {
			c.average(g, id, q)
		}
	}
}

// averageAll adds all queues that have samples to the answers of their groups.
func (r *Recorder) averageAll(c *Column, groups map[uint64]*leader.Changes) {
	if len(groups) == 0 {
		return
	}
	for _, g := range groups {
		g.Values = slices.Grow(g.Values, len(r.queues)/len(groups))
	}
	for id, q := range r.queues {
		if g := groups[q.group]; g != nil {
			c.average(g, id, q)
		}
	}
}

// average adds to an answer what the samples of a queue say.
func (c *Column) average(g *leader.Changes, id queue.ID, q *record) {
	a := q.Averages(c.Sampled, c.Samples)
	switch {
	case !a.Moves || g.Many:
	case len(g.Again) < againMost:
		g.Again = append(g.Again, id)
	default:
		g.Again, g.Many = nil, true
	}
	if c.Kind == AverageRate {
		a.Value = a.Rate
	}
	if a.Value != 0 || !g.Whole {
		g.Values = append(g.Values, leader.Value{Queue: id, Value: a.Value})
	}
}
