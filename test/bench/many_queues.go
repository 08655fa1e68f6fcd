//go:build linux

package bench

import "time"

const (
	scaleOutWorkload = "scale-out"
	// scaleOutDelay lets the new clusters of the scale-out workload create and spread their groups before the first sample.
	scaleOutDelay = 3 * time.Second
)

// manyQueuesWorkloads returns the workloads whose one publisher reaches many queues. Each follows its counterpart with one queue.
func manyQueuesWorkloads(duration time.Duration) []Workload {
	all := []Workload{
		{Name: "one-queue-wait", Kind: ManyQueues, Size: kib, Window: 1},
		{Name: "fanout-12-wait", Kind: ManyQueues, Size: kib, Window: 1, Queues: 12, Routing: Fanout},
		{Name: "one-queue", Kind: ManyQueues, Size: kib, Window: 100},
		{Name: "60-queues", Kind: ManyQueues, Size: kib, Window: 100, Queues: 60},
		{Name: "one-queue-64k", Kind: ManyQueues, Size: 64 * kib, Window: 100},
		{Name: "fanout-12-64k", Kind: ManyQueues, Size: 64 * kib, Window: 20, Queues: 12, Routing: Fanout},
		{Name: scaleOutWorkload, Kind: ScaleOut, Size: kib, Window: 100, Queues: 60},
	}
	for i, w := range all {
		all[i] = w.withDefaults(duration)
	}
	return all
}

// UsesEveryNode reports whether the workload is one of manyQueuesWorkloads. These declare their queues through all nodes in turn, have one
// consumer connection per node, and leave the choice of leaders to the broker. They count publishes instead of deliveries.
func (w Workload) UsesEveryNode() bool { return w.Kind == ManyQueues || w.Kind == ScaleOut }

// manyQueuesTable compares the brokers' CPU time per publish.
func (r *Report) manyQueuesTable() string {
	return r.table(r.rows(func(row row) bool { return row.kind == ManyQueues && row.first }), row.title)
}

// scaleOutTable compares Warren's CPU time per publish on three and on seven nodes. It returns "" if neither was measured.
func (r *Report) scaleOutTable(label func(row) string) string {
	lines := [][]string{{"Workload", "Figure", "Warren, 3 nodes", "Warren, 7 nodes", "7 nodes ÷ 3 nodes"}}
	for _, row := range r.rows(func(row row) bool { return row.kind == ScaleOut }) {
		lines = append(lines, []string{
			label(row), row.figure.title,
			r.summary(IDWarren, row.key, row.figure).String(), r.summary(IDSevenNodes, row.key, row.figure).String(),
			formatMultiples(r.pairedRatio(row.key, row.figure, IDWarren, IDSevenNodes)),
		})
	}
	if len(lines) == 1 {
		return ""
	}
	return markdownTable(lines, 2)
}
