//go:build linux

package bench

import (
	"fmt"
	"math"
)

func (l Limits) String() string {
	return fmt.Sprintf("a 4 KiB write with fdatasync takes %s µs and %s µs of CPU time, the disk writes %s MB/s sequentially, and a loopback round trip takes %s µs",
		number(micros(l.Sync)), number(micros(l.SyncCPU)), number(l.WriteBandwidth/1e6), number(micros(l.RoundTrip)))
}

// boundsTable compares Warren's results with the physical limits of the machine.
func (r *Report) boundsTable() string {
	l := r.Limits
	confirm := l.Sync + 2*l.RoundTrip // two round trips: client to leader, and leader to follower
	lines := [][]string{{"Workload", "Figure", "Physical limit", "Limit", "Warren", "Distance"}}
	for _, b := range []struct {
		workload string
		figure   figure
		reason   string
		limit    float64
	}{
		{"sync1", confirmRate, "1 fdatasync and 2 round trips per confirm", 1 / confirm.Seconds()},
		{"rate2000", confirmP50, "1 fdatasync and 2 round trips", millis(confirm)},
		{"rate500", cpuPerMessage, "3 fdatasync calls per message, without batching", Nodes * micros(l.SyncCPU)},
		{"64k", throughput, "3 copies written to one disk", l.WriteBandwidth / (Nodes * 64 * kib)},
		{"1k", throughput, "3 copies written to one disk", l.WriteBandwidth / (Nodes * kib)},
	} {
		warren := r.summary(IDWarren, b.workload, b.figure).median
		lines = append(lines, []string{
			titleOf(b.workload), b.figure.title, b.reason, number(b.limit), number(warren), fmt.Sprintf("%.1fx", b.figure.advantage(b.limit, warren)),
		})
	}
	return markdownTable(lines, 3)
}

func titleOf(workload string) string {
	for _, row := range rows {
		if row.workload == workload {
			return row.title
		}
	}
	return workload
}

// Per-node assumptions for estimating the performance of larger clusters. See docs/start/benchmarks.md.
const (
	assumedCores     = 4      // fully used CPU cores
	assumedDisk      = 500e6  // bytes per second
	assumedNetwork   = 1250e6 // bytes per second
	assumedFootprint = 1200   // bytes per copy of a 1 KiB message
	assumedSends     = 5      // network transfers per message, summed over all nodes
)

// estimateTable extrapolates the measured CPU costs to clusters with one machine per node.
func (r *Report) estimateTable() string {
	byCPU := func(workload string) (string, float64) {
		cost := math.Round(10*r.summary(IDWarren, workload, cpuPerMessage).median) / 10
		return fmt.Sprintf("N × %d cores ÷ %g µs", assumedCores, cost), assumedCores * 1e6 / cost
	}
	lines := [][]string{{"Bound, in messages/s", "Arithmetic for N nodes", "3 nodes", "9 nodes", "30 nodes"}}
	add := func(title, arithmetic string, perNode float64) {
		lines = append(lines, []string{title, arithmetic, number(3 * perNode), number(9 * perNode), number(30 * perNode)})
	}
	arithmetic, perNode := byCPU("rate2000")
	add("CPU, small batches", arithmetic, perNode)
	arithmetic, perNode = byCPU("apart")
	add("CPU, large batches", arithmetic, perNode)
	add("Disk", fmt.Sprintf("N × %s MB/s ÷ (%d × %s B)", integer(assumedDisk/1e6), Nodes, integer(assumedFootprint)), assumedDisk/(Nodes*assumedFootprint))
	add("Network", fmt.Sprintf("N × %s MB/s ÷ (%d × %s B)", integer(assumedNetwork/1e6), assumedSends, integer(assumedFootprint)), assumedNetwork/(assumedSends*assumedFootprint))
	return markdownTable(lines, 2)
}
