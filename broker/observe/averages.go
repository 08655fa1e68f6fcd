package observe

import (
	"context"
	"slices"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

// averages is a column of Average or AverageRate. A queue without samples has always been as its engine says. One whose
// samples are not all the same is to be asked about again: with each step of time, others of them count.
func (r *Recorder) averages(ctx context.Context, c *Column, since Positions) (all Changes) {
	var noted, forgotten map[uint64][]queue.ID
	r.with(ctx, func() {
		noted = r.readJournal(&since)
		forgotten = r.withoutSamples(noted)
		all.Samples = r.journal.end()
	})
	groups := r.valuesSince(ctx, since.Groups, forgotten, false, c.unsampled) // Run does not wait for engines
	r.with(ctx, func() {
		due := r.sampledOfWhole(groups)
		for group, g := range groups {
			if !g.Whole {
				due[group] = slices.Concat(noted[group], since.Again[group])
			}
			if !c.leavesOut(group) {
				groups[group] = r.average(c, g, due[group])
			}
		}
		all.Groups = groups
	})
	return all
}

// unsampled is the average of a queue that has always been as it is.
func (c *Column) unsampled(group uint64, f *leader.Figures) float64 {
	if c.Kind == AverageRate || c.leavesOut(group) {
		return 0
	}
	return f.At(c.Sampled)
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

// sampledOfWhole are, by group, all queues with samples of the groups whose answers are Whole.
func (r *Recorder) sampledOfWhole(groups map[uint64]leader.Changes) map[uint64][]queue.ID {
	ids := make(map[uint64][]queue.ID)
	for group, g := range groups {
		if g.Whole {
			ids[group] = []queue.ID{}
		}
	}
	if len(ids) == 0 {
		return ids
	}
	for id, q := range r.queues {
		if some := ids[q.group]; some != nil {
			ids[q.group] = append(some, id)
		}
	}
	return ids
}

// average puts what samples say in the place of what an engine has said, and adds that of the queues that are due.
func (r *Recorder) average(c *Column, g leader.Changes, due []queue.ID) leader.Changes {
	g.Values = slices.DeleteFunc(g.Values, func(v leader.Value) bool {
		sampled := r.queues[v.Queue] != nil
		if sampled && !g.Whole {
			due = append(due, v.Queue)
		}
		return sampled
	})
	due = distinct(due)
	g.Values = slices.Grow(g.Values, len(due))
	for _, id := range due {
		q := r.queues[id]
		if q == nil { // its engine has told of it, or the journal will
			continue
		}
		a := q.Averages(c.Sampled, c.Samples)
		if a.Moves {
			g.Again = append(g.Again, id)
		}
		if c.Kind == AverageRate {
			a.Value = a.Rate
		}
		if a.Value != 0 || !g.Whole {
			g.Values = append(g.Values, leader.Value{Queue: id, Value: a.Value})
		}
	}
	return g
}
