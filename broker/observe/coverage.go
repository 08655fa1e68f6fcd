package observe

import (
	"context"

	"github.com/warrenmq/warren/broker/stats"
)

// Cluster is the size of the cluster, as this node sees it.
type Cluster struct {
	Nodes   int // all members
	Running int // the members that are running, including this node
	Groups  int // replicated queue groups
}

// Coverage is one node's evidence of whether a sum over all nodes is complete; see Missing. Older nodes send the zero value.
type Coverage struct {
	Sampled        stats.Figures // uses coverageSchema
	LeadersChanged int64         // the last second in which the node gained or lost a group
}

// coverageSchema has the number of nodes that a complete sum needs, once for each family that is summed and at that family's index. The
// other columns are the number of queue groups, and the number of them that the node leads. From 0.6.0, the same two numbers follow
// for the groups that are in use.
var coverageSchema = stats.Schema{
	stats.Lengths: {Family: stats.Lengths}, stats.Rates: {Family: stats.Rates}, stats.Data: {Family: stats.Data},
	groupsColumn: {Family: stats.Lengths}, ledColumn: {Family: stats.Lengths},
	usedColumn: {Family: stats.Lengths}, ledUsedColumn: {Family: stats.Lengths},
}

const groupsColumn, ledColumn, usedColumn, ledUsedColumn = 3, 4, 5, 6

// coverageRow returns the current values in coverageSchema order. A node that is down has no clients and leads nothing, so a sum does not
// need it. But if a majority seems to be down, this node may be the one that is cut off, so a sum needs every member.
func (r *Recorder) coverageRow() []uint64 {
	if r.cfg.Cluster == nil {
		return zeros[:len(coverageSchema)]
	}
	c := r.cfg.Cluster()
	nodes, led := uint64(c.Running), uint64(len(r.leads.groups))
	if c.Running <= c.Nodes/2 {
		nodes = uint64(c.Nodes)
	}
	if _, ok := r.leads.groups[0]; ok { // every node has this group, for its transient queues
		led--
	}
	row := []uint64{nodes, nodes, nodes, uint64(c.Groups), led, uint64(c.Groups), led}
	if r.cfg.Groups != nil {
		clear(row[groupsColumn:])
		for id, inUse := range r.cfg.Groups() {
			if row[groupsColumn]++; inUse {
				row[usedColumn]++
			}
			if _, leads := r.leads.groups[id]; leads {
				if row[ledColumn]++; inUse {
					row[ledUsedColumn]++
				}
			}
		}
	}
	return row
}

func (r *Recorder) coverage(ranges *stats.Ranges) Coverage {
	return Coverage{r.covered.Figures(coverageSchema, r.coverageRow(), r.second, ranges), r.leads.changed}
}

// Coverage returns Totals.Coverage, for a sum of statistics other than queue lengths.
func (r *Recorder) Coverage(ctx context.Context, ranges *stats.Ranges) (c Coverage) {
	r.with(ctx, func() { c = r.coverage(ranges) })
	return c
}

// Missing tells for which times a sum over the nodes that sent the reports is incomplete. The results have no values, and are meant to be
// added to such sums: the first to counters, and the second to queue lengths.
//
// Every sum needs samples from all nodes that were running at the time. Queue lengths also need exactly one leader for each group,
// or for each group in use if all nodes report those. Either suffices, because nodes disagree for a moment when a group's use changes. Older
// nodes do not say which groups they led, and they rewrite their samples when a group moves. If there are any, lengths are therefore known
// only since the last leader change.
func Missing(reports []Coverage, ranges *stats.Ranges) (counters, lengths stats.Figures) {
	var current []*stats.Figures
	var changed int64
	for i := range reports {
		if f := &reports[i].Sampled; len(f.Now) > ledColumn {
			current, changed = append(current, f), max(changed, reports[i].LeadersChanged)
			counters.Gaps.Add(f.Gaps)
		}
	}
	mixed := len(current) < len(reports)
	check := func(value func(f *stats.Figures, column int) uint64, family stats.Family) (lacksNodes, lacksLeaders bool) {
		var nodes, groups, led, used, ledUsed uint64
		knowsUse := true
		for _, f := range current {
			nodes = max(nodes, value(f, int(family)))
			if family == stats.Lengths {
				groups, led = max(groups, value(f, groupsColumn)), led+value(f, ledColumn)
				if knowsUse = knowsUse && len(f.Now) > ledUsedColumn; knowsUse {
					used, ledUsed = max(used, value(f, usedColumn)), ledUsed+value(f, ledUsedColumn)
				}
			}
		}
		return nodes > uint64(len(reports)), led != groups && !mixed && (!knowsUse || ledUsed != used)
	}
	counters.Incomplete, lengths.Incomplete = check(func(f *stats.Figures, column int) uint64 { return f.Now[column] }, stats.Lengths)
	for _, family := range []stats.Family{stats.Lengths, stats.Rates, stats.Data} {
		for i := range ranges[family].Count {
			lacksNodes, lacksLeaders := check(func(f *stats.Figures, column int) uint64 { return f.Samples[column][i] }, family)
			if lacksNodes {
				counters.Gaps.Mark(family, i)
			}
			if lacksLeaders || (mixed && family == stats.Lengths && ranges[family].At(i) <= changed) {
				lengths.Gaps.Mark(family, i)
			}
		}
	}
	lengths.Add(&counters)
	return counters, lengths
}
