//go:build linux

package bench

import "slices"

var (
	commitRate   = figure{"Commits/s", func(r Result) float64 { return r.PerSec }, true}
	cpuPerCommit = figure{"CPU µs per commit", cpuPerMessage.value, false}
	memoryGrowth = figure{"Memory growth while filling, MB", func(r Result) float64 { return float64(r.RSSGrowth) / 1e6 }, false}
	memoryAtRest = figure{"Memory growth at rest, MB", func(r Result) float64 { return float64(r.RSSGrowthAtRest) / 1e6 }, false}
	peakMemory   = figure{"Peak memory of a node, MB", func(r Result) float64 { return float64(r.PeakRSS) / 1e6 }, false}
	maxLateness  = figure{"Maximum lateness, ms", func(r Result) float64 { return millis(r.MaxLateness) }, false}
)

// featureRows are the lines of the feature table.
var featureRows = []struct {
	workload, title string
	figure          figure
}{
	{"dedup", "Deduplication", cpuPerMessage},
	{"groups", "Message groups", cpuPerMessage},
	{"selectors", "Selectors", cpuPerMessage},
	{"unique", "Unique jobs", cpuPerMessage},
	{"unique", "Unique jobs", peakMemory},
	{"max-unacked", "Limit on unacknowledged messages", cpuPerMessage},
	{"max-unacked", "Limit on unacknowledged messages", peakMemory},
	{"fair100", "Fair queue, 100 keys", cpuPerMessage},
	{"fair100", "Fair queue, 100 keys", peakMemory},
	{"fair100k", "Fair queue, 100,000 keys", cpuPerMessage},
	{"fair100k", "Fair queue, 100,000 keys", peakMemory},
	{"tx", "Transactions within a group", commitRate},
	{"tx", "Transactions within a group", cpuPerCommit},
	{"txacross", "Transactions across groups", commitRate},
	{"txacross", "Transactions across groups", cpuPerCommit},
	{"ratequota", "Flood under a rate quota", confirmP99},
	{"bytequota", "Flood at a stored-bytes quota", confirmP99},
	{"scheduled", "Scheduled messages", memoryGrowth},
	{"scheduled", "Scheduled messages", memoryAtRest},
	{"scheduled", "Scheduled messages", maxLateness},
}

// FeatureTable renders the results of FeatureWorkloads as Markdown.
func (r *Report) FeatureTable() string {
	lines := [][]string{{"Workload", "Figure", "Baseline", "Result", "Ratio"}}
	for _, row := range featureRows {
		samples, value := r.samples(IDWarren, row.workload), row.figure.value
		if len(samples) == 0 {
			continue
		}
		result := summarize(samples, value)
		var baseline, ratio string
		if slices.ContainsFunc(samples, func(s Result) bool { return s.Baseline != nil }) {
			ratio = summarize(samples, func(s Result) float64 { return value(s) / value(*s.Baseline) }).String()
			baseline = summarize(samples, func(s Result) float64 { return value(*s.Baseline) }).String()
		}
		lines = append(lines, []string{row.title, row.figure.title, baseline, result.String(), ratio})
	}
	return markdownTable(lines, 2)
}
