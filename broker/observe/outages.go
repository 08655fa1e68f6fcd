package observe

import "github.com/warrenmq/warren/broker/stats"

// ExcuseOutages removes the gaps that nodes have for the time in which they were down or had not joined yet. A sum did not need them then,
// so it must not become unknown when they return. Call it before the nodes' totals are summed and passed to Missing.
func ExcuseOutages(nodes []*Totals, ranges *stats.Ranges) {
	for _, t := range nodes {
		if len(t.Coverage.Sampled.Now) <= ledColumn { // an older node does not report which samples it knows
			return
		}
	}
	for _, family := range []stats.Family{stats.Lengths, stats.Rates, stats.Data} {
		for i := range ranges[family].Count {
			var sampled, needed uint64
			for _, t := range nodes {
				if f := &t.Coverage.Sampled; !f.Gaps.Has(family, i) {
					sampled, needed = sampled+1, max(needed, f.Samples[family][i])
				}
			}
			for _, t := range nodes {
				if needed > 0 && sampled >= needed && t.Coverage.Sampled.Gaps.Has(family, i) {
					t.excuse(family, i)
				}
			}
		}
	}
}

// excuse makes one sample known, as that of a node which leads nothing. Counters keep their placeholders, which do not change in a gap.
func (t *Totals) excuse(family stats.Family, i int) {
	known := func(all ...*stats.Figures) {
		for _, f := range all {
			if f.Gaps.Has(family, i) {
				f.Gaps[family][i] = false
			}
		}
	}
	zero := func(f *stats.Figures, schema stats.Schema) {
		for column, samples := range f.Samples[:min(len(f.Samples), len(schema))] {
			if schema[column].Family == family && i < len(samples) {
				samples[i] = 0
			}
		}
	}
	known(&t.Coverage.Sampled, &t.Churn)
	zero(&t.Coverage.Sampled, coverageSchema)
	for j := range t.VHosts {
		v := &t.VHosts[j]
		known(&v.Lengths, &v.Backlog, &v.Activity, &v.Disk)
		zero(&v.Lengths, stats.LengthSchema)
		zero(&v.Backlog, BacklogSchema)
	}
}
