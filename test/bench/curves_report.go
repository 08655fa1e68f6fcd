//go:build linux

package bench

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
)

// curveTitles holds the plot title and the x-axis label of each curve.
var curveTitles = map[string]struct{ plot, x string }{
	curveLatency:     {"Confirm latency against offered load", "Offered load (messages/s)"},
	curveSize:        {"CPU time and memory against message size", "Message size (bytes)"},
	curveQueues:      {"CPU time and memory against the number of queues", "Queues"},
	curveConnections: {"CPU time and memory against the number of connections", "Idle connections"},
	curveBacklog:     {"CPU time and memory against the backlog", "Backlog (messages)"},
}

// plot returns the plot of a curve. It has a series for each broker with valid points.
func (r *Report) plot(curve string) plot {
	p := plot{title: curveTitles[curve].plot, xTitle: curveTitles[curve].x, panels: []panel{
		{"CPU time per message (µs)", cpuPerMessage.value, true},
		{"Resident memory of 3 nodes (MB)", memory.value, false},
	}}
	if curve == curveLatency {
		p.panels = []panel{{"Confirm latency, p50 (ms)", confirmP50.value, true}, {"Confirm latency, p99 (ms)", confirmP99.value, true}}
	}
	for _, b := range r.Brokers {
		if points := r.points(b.ID, curve); len(points) > 0 {
			p.series = append(p.series, series{title: b.Title, style: styles[b.ID], points: points, stopped: r.stopReason(b.ID, curve) != ""})
		}
	}
	return p
}

// points returns a curve's valid points. It omits points with X <= 0, because the x axis is logarithmic.
func (r *Report) points(broker, curve string) []Result {
	return slices.DeleteFunc(r.samples(broker, curve), func(s Result) bool { return s.Error != "" || s.X <= 0 })
}

// stopReason returns the reason for the early end of a broker's curve, or "" if the curve is complete.
func (r *Report) stopReason(broker, curve string) string {
	for _, s := range r.samples(broker, curve) {
		if s.Error != "" {
			return "failed at " + integer(s.X) // omit the error text, which may contain local paths
		}
		if s.Stopped != "" {
			return s.Stopped
		}
	}
	return ""
}

// CurveTable renders a Markdown table with each broker's last point on a curve. It returns "" if the curve was not measured.
func (r *Report) CurveTable(curve string) string {
	header := []string{"Broker", "Stopped early", curveTitles[curve].x}
	figures := []figure{cpuPerMessage, memory}
	var growth func(samples []Result) float64
	switch curve {
	case curveLatency:
		figures = []figure{confirmP50, confirmP99}
	case curveSize:
		figures = append(figures, throughput)
	case curveQueues:
		header, growth = append(header, "KB per queue"), kilobytesPerUnit
	case curveConnections:
		header, growth = append(header, "KB per connection"), kilobytesPerUnit
	case curveBacklog:
		header, growth = append(header, "Peak MB above idle, largest node"), peakAboveIdle
	}
	for _, f := range figures {
		header = append(header, f.title)
	}
	lines := [][]string{header}
	for _, b := range r.Brokers {
		samples := r.samples(b.ID, curve)
		if len(samples) == 0 {
			continue
		}
		cells := []string{b.Title, r.stopReason(b.ID, curve)}
		if valid := slices.DeleteFunc(samples, func(s Result) bool { return s.Error != "" }); len(valid) > 0 {
			last := valid[len(valid)-1]
			cells = append(cells, integer(last.X))
			if growth != nil && last.X > valid[0].X {
				cells = append(cells, number(growth(valid)))
			} else if growth != nil {
				cells = append(cells, "")
			}
			for _, f := range figures {
				cells = append(cells, number(f.value(last)))
			}
		}
		lines = append(lines, append(cells, make([]string, len(header)-len(cells))...))
	}
	if len(lines) == 1 {
		return ""
	}
	return markdownTable(lines, 2)
}

// kilobytesPerUnit returns the cluster's memory growth per added queue, connection or message, between the first and last samples.
func kilobytesPerUnit(samples []Result) float64 {
	first, last := samples[0], samples[len(samples)-1]
	return 1000 * (last.megabytes() - first.megabytes()) / float64(last.X-first.X)
}

// peakAboveIdle returns the largest memory growth of any node since the first sample, in megabytes.
func peakAboveIdle(samples []Result) float64 {
	var peak int64
	for _, s := range samples {
		for node, rss := range s.NodeRSS {
			peak = max(peak, rss-samples[0].NodeRSS[node])
		}
	}
	return float64(peak) / 1e6
}

// SavePlots writes an SVG plot of each measured curve to dir, and returns the files' paths.
func (r *Report) SavePlots(dir string) (paths []string, err error) {
	for _, curve := range Curves() {
		if p := r.plot(curve); len(p.series) > 0 {
			path := filepath.Join(dir, r.fileName()+"-"+curve+".svg")
			if err := os.WriteFile(path, []byte(p.svg()), 0o644); err != nil {
				return paths, fmt.Errorf("save the plots: %w", err)
			}
			paths = append(paths, path)
		}
	}
	return paths, nil
}
