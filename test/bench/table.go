//go:build linux

package bench

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/warrenmq/warren/test/bench/cloud"
)

// Tables renders the results of the main run as Markdown.
func (r *Report) Tables() string {
	var out strings.Builder
	out.WriteString(r.setup() + r.sampling())
	out.WriteString("\nA ratio above 1x means that the first broker is better. Its range is in parentheses, and headline ratios are bold.\n")
	if floor := r.floorTable(); floor != "" {
		out.WriteString("\n### The floor\n\n" + floor)
	}
	return out.String() + "\n" + r.resultTables() + r.delays()
}

// Table renders the results of ProtocolWorkloads as Markdown.
func (r *Report) Table() string {
	return r.table(r.rows(func(row) bool { return true }), row.name) + r.amqp10Cost()
}

// StreamTables renders the results of StreamWorkloads as Markdown.
func (r *Report) StreamTables() string { return r.resultTables() }

// resultTables renders a table for each setup and group of workloads.
func (r *Report) resultTables() string {
	var headings, tables []string
	compared := func(row row) bool { return row.kind != ScaleOut }
	for _, first := range r.rows(compared) {
		if heading := first.table(); !slices.Contains(headings, heading) {
			rows := r.rows(func(row row) bool { return compared(row) && row.table() == heading })
			headings, tables = append(headings, heading), append(tables, "### "+heading+"\n\n"+r.table(rows, row.name))
		}
	}
	if table := r.scaleOutTable(row.name); table != "" {
		tables = append(tables, "### Warren on 3 and 7 nodes\n\n"+table)
	}
	return strings.Join(tables, "\n")
}

// comparison is a column of ratios between two brokers.
type comparison struct{ title, broker, reference string }

var comparisons = []comparison{
	{"Before vs. classic", IDBefore, IDClassic},
	{"Warren vs. classic", IDWarren, IDClassic},
	{"Before vs. quorum", IDBefore, IDRabbitMQ},
	{"Warren vs. quorum", IDWarren, IDRabbitMQ},
	{"Warren vs. before", IDWarren, IDBefore},
	{"One replica vs. classic", IDOneReplica, IDClassic},
}

// table renders each broker's median and spread, and the ratios. It omits the columns that have no samples.
func (r *Report) table(rows []row, label func(row) string) string {
	if len(rows) == 0 {
		return ""
	}
	absent := func(broker string) bool {
		return broker == IDFloor || !slices.ContainsFunc(rows, func(row row) bool { return len(r.samplesOf(broker, row.key)) > 0 })
	}
	brokers := slices.DeleteFunc(slices.Clone(r.Brokers), func(b Broker) bool { return absent(b.ID) })
	ratios := slices.DeleteFunc(slices.Clone(comparisons), func(c comparison) bool { return absent(c.broker) || absent(c.reference) })
	header := []string{"Workload", "Figure"}
	for _, b := range brokers {
		header = append(header, rows[0].brokerTitle(b))
	}
	for _, c := range ratios {
		if rows[0].kind == Stream {
			c.title = strings.Replace(c.title, "quorum", "RabbitMQ", 1)
		}
		header = append(header, c.title)
	}
	lines := [][]string{header}
	for _, row := range rows {
		cells := []string{label(row), row.figure.title}
		for _, b := range brokers {
			cells = append(cells, r.summary(b.ID, row.key, row.figure).String())
		}
		for _, c := range ratios {
			cell := formatRatios(r.pairedRatio(row.key, row.figure, c.broker, c.reference))
			if cell != "" && c.broker == IDWarren && row.isHeadline(c.reference) {
				cell = "**" + cell + "**"
			}
			cells = append(cells, cell)
		}
		lines = append(lines, cells)
	}
	return markdownTable(lines, 2)
}

func (r *Report) summary(broker string, k Key, f figure) summary {
	return summarize(r.samplesOf(broker, k), f.value)
}

// floorTable compares the brokers that replicate and sync with the floor. It returns "" if the floor was not measured.
func (r *Report) floorTable() string {
	k := Key{"confirm-each", Local, 1}
	if len(r.samplesOf(IDFloor, k)) == 0 {
		return ""
	}
	lines := [][]string{{"One publisher that waits for each confirm", "Confirms/s", "CPU µs per confirm", "CPU time ÷ floor"}}
	for _, id := range []string{IDFloor, IDWarren, IDBefore, IDRabbitMQ} {
		b, ok := r.broker(id)
		if !ok {
			continue
		}
		multiple := ""
		if id != IDFloor {
			multiple = formatMultiples(r.pairedRatio(k, cpuPerMessage, IDFloor, id))
		}
		if multiple != "" && id == IDWarren {
			multiple = "**" + multiple + "**"
		}
		lines = append(lines, []string{b.Title, r.summary(id, k, operationRate).String(), r.summary(id, k, cpuPerMessage).String(), multiple})
	}
	return markdownTable(lines, 1)
}

func (r *Report) broker(id string) (Broker, bool) {
	i := slices.IndexFunc(r.Brokers, func(b Broker) bool { return b.ID == id })
	if i < 0 {
		return Broker{}, false
	}
	return r.Brokers[i], true
}

// amqp10Cost compares Warren's CPU time per message for AMQP 1.0 and AMQP 0-9-1, if the report covers both.
func (r *Report) amqp10Cost() string {
	cost := func(workload string) float64 {
		return r.summary(IDWarren, Key{Workload: workload}, cpuPerMessage).median
	}
	if cost("amqp10") <= 0 || cost("amqp091") <= 0 {
		return ""
	}
	ratio := roundRatio(cost("amqp10")/cost("amqp091"), math.Ceil)
	return fmt.Sprintf("\nOn Warren, AMQP 1.0 takes %s times the CPU per message of AMQP 0-9-1.\n", ratio)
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
	return fmt.Sprintf("\n### Delays in the cloud profile\n\nWithout load, %s.\n\n%s", r.Delays, markdownTable(lines, 1))
}

func meanDelay(t cloud.Tally) string {
	if t.Count == 0 {
		return "none"
	}
	return number(millis(t.Mean()))
}
