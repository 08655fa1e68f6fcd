//go:build linux

package bench

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/test/bench/cloud"
)

// part identifies one table of a run.
type part struct {
	setup   Setup
	clients int // of the patterns; 0 for the steady workloads
}

func (p part) String() string {
	switch p.clients {
	case 0:
		return p.setup.String() + ", steady load"
	case 1:
		return p.setup.String() + ", 1 client"
	}
	return fmt.Sprintf("%s, %d clients", p.setup, p.clients)
}

// parts returns the parts of the given setups that have samples.
func (r *Report) parts(setups ...Setup) (parts []part) {
	for _, setup := range setups {
		for _, clients := range append(ClientCounts(), 0) {
			if p := (part{setup, clients}); len(r.only(p).Samples) > 0 {
				parts = append(parts, p)
			}
		}
	}
	return parts
}

// only returns a copy of r with the samples and the brokers of one part.
func (r *Report) only(p part) *Report {
	view := *r
	view.Samples = slices.DeleteFunc(slices.Clone(r.Samples), func(s Result) bool { return s.Setup != p.setup || s.Clients != p.clients })
	view.Brokers = slices.DeleteFunc(slices.Clone(r.Brokers), func(b Broker) bool {
		return !slices.ContainsFunc(view.Samples, func(s Result) bool { return s.Broker == b.ID })
	})
	return &view
}

// Tables renders all results of TableWorkloads as Markdown.
func (r *Report) Tables() string {
	return "A pattern's cell has operations/s and, in parentheses, CPU µs per operation.\n\n" + r.delays() + r.tables(r.parts(Setups()...))
}

func (r *Report) tables(parts []part) string {
	var tables []string
	for _, p := range parts {
		render := (*Report).patternTable
		if p.clients == 0 {
			render = (*Report).Table
		}
		tables = append(tables, fmt.Sprintf("### %s\n\n%s", p, render(r.only(p))))
	}
	return cmp.Or(strings.Join(tables, "\n"), "Not measured in this run.\n")
}

// patternTable is like Table, but each cell has both the rate and the CPU time.
func (r *Report) patternTable() string {
	lines := [][]string{append([]string{"Pattern"}, r.columns()...)}
	for _, row := range r.measured(patternRows()) {
		cells, costs := r.cells(row.workload, row.figure), r.cells(row.workload, cpuPerMessage)
		for i, cost := range costs {
			if strings.ContainsAny(cost, "0123456789") {
				cells[i] += " (" + cost + ")"
			}
		}
		lines = append(lines, append([]string{row.title}, cells...))
	}
	return markdownTable(lines, 1)
}

func patternRows() (rows []row) {
	for _, p := range patterns {
		rows = append(rows, row{p.name, "`" + p.name + "`", operationRate})
	}
	return rows
}

// delays renders the delays that the cloud profile achieved, without a broker and under each broker's load.
func (r *Report) delays() string {
	lines := [][]string{{"Under the load of", "Mean delay added to a packet, ms", "Mean delay added to a sync, ms"}}
	for _, b := range r.Brokers {
		var packets, syncs cloud.Tally
		for _, s := range r.Samples {
			if s.Broker == b.ID {
				packets.Add(s.Packets)
				syncs.Add(s.Syncs)
			}
		}
		if packets.Count+syncs.Count > 0 {
			lines = append(lines, []string{b.Title, meanDelay(packets), meanDelay(syncs)})
		}
	}
	if len(lines) == 1 {
		return ""
	}
	return fmt.Sprintf("In the cloud profile without load, %s.\n\n%s\n", r.Delays, markdownTable(lines, 1))
}

func meanDelay(t cloud.Tally) string {
	if t.Count == 0 {
		return "none sent"
	}
	return number(millis(t.Mean()))
}

// slower lists every pattern's rate and every steady workload's figure in which RabbitMQ beats Warren.
func (r *Report) slower() string {
	var out strings.Builder
	out.WriteString("| Table | Behind classic queues | Behind quorum queues |\n|---|---|---|\n")
	for _, p := range r.parts(Setups()...) {
		fmt.Fprintf(&out, "| %s | %s | %s |\n", p, r.only(p).behind(IDClassic), r.only(p).behind(IDRabbitMQ))
	}
	return out.String()
}

func (r *Report) behind(peer string) string {
	var losses []string
	compared := 0
	for _, row := range slices.Concat(patternRows(), rows) {
		ratio, ok := row.figure.ratio(r.summary(IDWarren, row.workload, row.figure), r.summary(peer, row.workload, row.figure))
		if !ok {
			continue
		}
		if compared++; ratio < 1 {
			loss := "`" + row.workload + "` " + formatRatio(ratio)
			if row.figure.title != operationRate.title {
				loss += " (" + row.figure.title + ")"
			}
			losses = append(losses, loss)
		}
	}
	if len(losses) == 0 {
		return fmt.Sprint("0 of ", compared)
	}
	return fmt.Sprintf("%d of %d: %s", len(losses), compared, strings.Join(losses, ", "))
}
