//go:build linux

package bench

import (
	"fmt"
	"math"
	"slices"
	"strings"
)

// figure is the metric shown in a table row.
type figure struct {
	title        string
	value        func(Result) float64
	moreIsBetter bool
}

var (
	confirmRate    = figure{"Confirms/s", func(r Result) float64 { return r.PerSec }, true}
	deliveryRate   = figure{"Deliveries/s", func(r Result) float64 { return r.DeliveredPerSec }, true}
	operationRate  = figure{"Operations/s", func(r Result) float64 { return r.PerSec }, true}
	declareRate    = figure{"Queues/s", func(r Result) float64 { return r.PerSec }, true}
	throughput     = figure{"Messages/s", func(r Result) float64 { return float64(r.Count) / r.Seconds }, true}
	cpuPerMessage  = figure{"CPU µs per message", func(r Result) float64 { return r.CPU }, false}
	cpuPerDelivery = figure{"CPU µs per delivery", cpuPerMessage.value, false}
	confirmP50     = figure{"Confirm p50, ms", func(r Result) float64 { return millis(r.P50) }, false}
	confirmP99     = figure{"Confirm p99, ms", func(r Result) float64 { return millis(r.P99) }, false}
	idleCPU        = figure{"CPU, % of a core", func(r Result) float64 { return r.IdlePercent }, false}
	memory         = figure{"Resident memory, MB", Result.megabytes, false}
	deliveredShare = figure{"Deliveries per 100 confirms", func(r Result) float64 { return 100 * r.DeliveredPerSec / max(r.PerSec, 1) }, true}

	connectionMemory    = figure{"KB per connection", func(r Result) float64 { return r.KBPerConnection }, false}
	newConnectionMemory = figure{"KB per connection, just connected", func(r Result) float64 { return r.KBPerNewConnection }, false}
	connectionCount     = figure{"Connections opened", func(r Result) float64 { return float64(r.Count) }, true}
	connectTime         = figure{"Seconds to connect and subscribe", func(r Result) float64 { return r.Seconds }, false}
	connectRate         = figure{"Connections/s", func(r Result) float64 { return r.PerSec }, true}
)

// row is a line of the comparison table.
type row struct {
	workload string
	title    string
	figure   figure
}

var rows = []row{
	{"sync1", "1 publisher that waits for each confirm", confirmRate},
	{"sync64", "64 publishers that wait for each confirm", confirmRate},
	{"rate500", "500 messages/s", cpuPerMessage},
	{"rate2000", "2,000 messages/s", cpuPerMessage},
	{"rate2000", "2,000 messages/s", confirmP50},
	{"rate2000", "2,000 messages/s", confirmP99},
	{"64k", "Saturated, 64 KiB", cpuPerMessage},
	{"64k", "Saturated, 64 KiB", throughput},
	{"1k", "Saturated, 1 KiB", cpuPerMessage},
	{"1k", "Saturated, 1 KiB", throughput},
	{"apart", "Saturated, clients on the followers", cpuPerMessage},
	{"12b", "Saturated, 12 B", cpuPerMessage},
	{"fanout", "Fanout to 10 queues", cpuPerDelivery},
	{"topic", "Topic exchange, 1,000 bindings", cpuPerMessage},
	{"transient", "Transient queue, 12 B", cpuPerMessage},
	{"4queues", "4 saturated queues", confirmRate},
	{"4queues", "4 saturated queues", deliveryRate},
	{"4queues", "4 saturated queues", deliveredShare},
	{"mixed", "1,000 queues at 2 messages/s each", cpuPerMessage},
	{"mixed", "1,000 queues at 2 messages/s each", confirmP50},
	{"mixed", "1,000 queues at 2 messages/s each", confirmP99},
	{"mixed", "1,000 queues at 2 messages/s each", memory},
	{"declare", "Declaring queues", declareRate},
	{"idle", "Idle", idleCPU},
	{"idle", "Idle", memory},

	{"amqp10", "AMQP 1.0", cpuPerMessage},
	{"amqp10", "AMQP 1.0", throughput},
	{"amqp091", "AMQP 0-9-1, same load", cpuPerMessage},
	{"amqp091", "AMQP 0-9-1, same load", throughput},
	{"mqtt0", "MQTT QoS 0", cpuPerMessage},
	{"mqtt0", "MQTT QoS 0", throughput},
	{"mqtt0apart", "MQTT QoS 0 between two nodes", cpuPerMessage},
	{"mqtt0apart", "MQTT QoS 0 between two nodes", throughput},
	{"mqtt1", "MQTT QoS 1", cpuPerMessage},
	{"mqtt1", "MQTT QoS 1", throughput},
	{"mqtt2", "MQTT QoS 2", cpuPerMessage},
	{"mqtt2", "MQTT QoS 2", throughput},
	{"stomp", "STOMP", cpuPerMessage},
	{"stomp", "STOMP", throughput},
	{"mqttidle", "Idle MQTT clients", connectionMemory},
	{"mqttidle", "Idle MQTT clients", newConnectionMemory},
	{"mqttidle", "Idle MQTT clients", connectionCount},
	{"mqttidle", "Idle MQTT clients", connectTime},
	{"mqttidle", "Idle MQTT clients", connectRate},
}

// advantage returns the factor by which a is better than b.
func (f figure) advantage(a, b float64) float64 {
	if f.moreIsBetter {
		return a / b
	}
	return b / a
}

// ratio returns the factor by which a's median is better than b's. It returns false if either median is missing.
func (f figure) ratio(a, b summary) (float64, bool) {
	if a.median <= 0 || b.median <= 0 {
		return 0, false
	}
	return f.advantage(a.median, b.median), true
}

func (r *Report) summary(broker, workload string, f figure) summary {
	return summarize(r.samples(broker, workload), f.value)
}

func (r *Report) has(broker string) bool {
	return slices.ContainsFunc(r.Brokers, func(b Broker) bool { return b.ID == broker })
}

// Table renders a Markdown table of the medians, the spreads and the ratios to RabbitMQ.
func (r *Report) Table() string {
	lines := [][]string{append([]string{"Workload", "Figure"}, r.columns()...)}
	for _, row := range r.measured(rows) {
		lines = append(lines, append([]string{row.title, row.figure.title}, r.cells(row.workload, row.figure)...))
	}
	return markdownTable(lines, 2) + r.amqp10Cost()
}

// measured returns the rows that have samples.
func (r *Report) measured(rows []row) []row {
	return slices.DeleteFunc(slices.Clone(rows), func(row row) bool {
		return !slices.ContainsFunc(r.Samples, func(s Result) bool { return s.Workload == row.workload })
	})
}

// comparison is a column of ratios between two brokers.
type comparison struct{ title, broker, reference string }

func (r *Report) comparisons() []comparison {
	return slices.DeleteFunc([]comparison{
		{"Before vs. classic", IDBefore, IDClassic},
		{"Warren vs. classic", IDWarren, IDClassic},
		{"Before vs. quorum", IDBefore, IDRabbitMQ},
		{"Warren vs. quorum", IDWarren, IDRabbitMQ},
		{"Warren vs. before", IDWarren, IDBefore},
	}, func(c comparison) bool { return !r.has(c.broker) || !r.has(c.reference) })
}

// columns returns the headings that belong to cells.
func (r *Report) columns() (titles []string) {
	for _, b := range r.Brokers {
		titles = append(titles, b.Title)
	}
	for _, c := range r.comparisons() {
		titles = append(titles, c.title)
	}
	return titles
}

// amqp10Cost compares Warren's CPU time per message for AMQP 1.0 and AMQP 0-9-1, if the report covers both.
func (r *Report) amqp10Cost() string {
	ratio, ok := cpuPerMessage.ratio(r.summary(IDWarren, "amqp091", cpuPerMessage), r.summary(IDWarren, "amqp10", cpuPerMessage))
	if !ok {
		return ""
	}
	return fmt.Sprintf("\nOn Warren, AMQP 1.0 takes %.2f times the CPU per message of AMQP 0-9-1.\n", math.Ceil(ratio*100-1e-9)/100)
}

func (r *Report) cells(workload string, f figure) (cells []string) {
	of := func(broker string) summary { return r.summary(broker, workload, f) }
	for _, b := range r.Brokers {
		cell := of(b.ID).String()
		if ratio, ok := f.ratio(of(b.ID), of(IDWarren)); ok && ratio > 1 && b.ID != IDBefore {
			cell = "**" + cell + "**" // this broker beats Warren
		}
		cells = append(cells, cell)
	}
	for _, c := range r.comparisons() {
		cell := ""
		if ratio, ok := f.ratio(of(c.broker), of(c.reference)); ok {
			cell = formatRatio(ratio)
		}
		cells = append(cells, cell)
	}
	return cells
}

// formatRatio rounds down, so that a table never overstates Warren's advantage.
func formatRatio(ratio float64) string {
	if ratio < 1 {
		return fmt.Sprintf("%.2fx", math.Floor(ratio*100+1e-9)/100)
	}
	return fmt.Sprintf("%.1fx", math.Floor(ratio*10+1e-9)/10)
}

// markdownTable renders a header and rows with padded cells, so that the table is also readable in a terminal.
// The first textColumns columns are aligned left and the others right.
func markdownTable(lines [][]string, textColumns int) string {
	widths := make([]int, len(lines[0]))
	for _, cells := range lines {
		for i, cell := range cells {
			widths[i] = max(widths[i], len([]rune(cell)), 3)
		}
	}
	rule := make([]string, len(widths))
	for i, width := range widths {
		if rule[i] = strings.Repeat("-", width); i >= textColumns {
			rule[i] = rule[i][1:] + ":"
		}
	}
	var out strings.Builder
	for _, cells := range slices.Insert(slices.Clone(lines), 1, rule) {
		for i, cell := range cells {
			if i < textColumns {
				fmt.Fprintf(&out, "| %-*s ", widths[i], cell)
			} else {
				fmt.Fprintf(&out, "| %*s ", widths[i], cell)
			}
		}
		out.WriteString("|\n")
	}
	return out.String()
}

// tickLabel formats a round number without trailing zeros.
func tickLabel(v float64) string {
	if v >= 1000 {
		return integer(int(math.Round(v)))
	}
	return fmt.Sprintf("%.3g", v)
}
