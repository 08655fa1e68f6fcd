//go:build linux

package bench

import (
	"fmt"
	"math"
	"strings"
)

var cpuNanoseconds = figure{"CPU ns per message", func(r Result) float64 { return 1000 * r.CPU }, false}

var streamRows = []row{
	{"publish100", "Publish, 100 B", cpuNanoseconds},
	{"publish100", "Publish, 100 B", throughput},
	{"publish1k", "Publish, 1 KiB", cpuNanoseconds},
	{"publish1k", "Publish, 1 KiB", throughput},
	{"replay100", "Replay, 100 B", cpuNanoseconds},
	{"replay100", "Replay, 100 B", throughput},
	{"replay1k", "Replay, 1 KiB", cpuNanoseconds},
	{"replay1k", "Replay, 1 KiB", throughput},
}

// StreamTables renders the results of StreamWorkloads as Markdown.
func (r *Report) StreamTables() string {
	var tables []string
	for _, p := range r.parts(Single, Local) {
		tables = append(tables, fmt.Sprintf("### Streams on %s\n\n%s", p.setup, r.only(p).streamTable()))
	}
	return strings.Join(tables, "\n")
}

func (r *Report) streamTable() string {
	header := []string{"Workload", "Figure"}
	for _, b := range r.Brokers {
		header = append(header, b.Title)
	}
	lines := [][]string{append(header, "Warren ÷ RabbitMQ")}
	for _, row := range r.measured(streamRows) {
		of := func(broker string) summary { return r.summary(broker, row.workload, row.figure) }
		cells := r.cells(row.workload, row.figure)[:len(r.Brokers)]
		lines = append(lines, append(append([]string{row.title, row.figure.title}, cells...), row.figure.quotient(of(IDWarren), of(IDRabbitMQ))))
	}
	return markdownTable(lines, 2)
}

// quotient formats a ÷ b, rounded to a's disadvantage. It returns "" if either median is missing.
func (f figure) quotient(a, b summary) string {
	if a.median <= 0 || b.median <= 0 {
		return ""
	}
	if f.moreIsBetter {
		return fmt.Sprintf("%.2f", math.Floor(100*a.median/b.median+1e-9)/100)
	}
	return fmt.Sprintf("%.2f", math.Ceil(100*a.median/b.median-1e-9)/100)
}

// PublishStreams updates only the stream tables in the documentation. The run must cover one node, and every table must be complete.
func PublishStreams(docs string, r *Report) error {
	for _, p := range append([]part{{Single, 0}}, r.parts(Local)...) {
		if err := r.checkSamples(p, StreamWorkloads(), IDRabbitMQ, IDWarren); err != nil {
			return err
		}
	}
	r = r.withoutBefore()
	sampling := fmt.Sprintf("- **Samples:** %d per broker and workload.\n\n", r.Rounds)
	return write(docs, mainPage, map[string]string{"streams": r.setup() + sampling + r.StreamTables()}, map[string]string{})
}
