//go:build linux

package bench

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// pages returns the generated sections and the charts of a complete main run.
func (r *Report) pages() (pages map[string]sections, images map[string]string) {
	withoutNATS := *r // NATS runs few of the headline workloads
	withoutNATS.Brokers = slices.DeleteFunc(slices.Clone(r.Brokers), func(b Broker) bool { return isNATS(b.ID) })
	page := sections{
		"setup":       r.setup() + r.sampling(),
		"headline":    withoutNATS.table(r.headlineRows(), row.title),
		"floor":       r.floorTable(),
		"many-queues": r.manyQueuesTable(),
		"scale-out":   r.scaleOutTable(row.title),
		"slower":      r.slowerTable(),
	}
	images = map[string]string{}
	for name, c := range r.charts() {
		page[name], images[name] = imageLink(name, c.title), c.svg()
	}
	return map[string]sections{
		mainPage:      page,
		referencePage: {"results": r.setup() + r.sampling() + "\n" + r.resultTables() + r.delays()},
		readme:        {"headline": r.readmeTable()},
	}, images
}

// setup lists the date, the machine and the versions.
func (r *Report) setup() string {
	var versions []string
	for _, b := range r.Brokers {
		product, _, _ := strings.Cut(b.Title, " ") // the configurations of RabbitMQ and NATS have one version
		if b.ID == IDBefore {
			product = b.Title
		}
		if version := strings.TrimSuffix(product, ",") + " " + b.Version; b.ID != IDFloor && !slices.Contains(versions, version) {
			versions = append(versions, version)
		}
	}
	return fmt.Sprintf("- **Date:** %s.\n- **Machine:** %s.\n- **Versions:** %s.\n",
		r.Date.UTC().Format(time.DateOnly), r.Machine, strings.Join(versions, ", "))
}

// sampling describes the samples of a main run.
func (r *Report) sampling() string {
	counts := fmt.Sprintf("%d per broker and workload", r.Rounds)
	if r.HeadlineRounds > r.Rounds {
		counts += fmt.Sprintf(", and %d for a headline ratio", r.HeadlineRounds)
	}
	return fmt.Sprintf("- **Samples:** %s. Each has %g s of load. Saturated, idle and stream samples take longer.\n", counts, r.Duration.Seconds()) +
		r.disturbanceNotes()
}

// disturbanceNotes says how many samples were disturbed or taken again.
func (r *Report) disturbanceNotes() string {
	repeated, disturbed := r.disturbances()
	text := fmt.Sprintf("- **Disturbances:** %d of %d samples were repeated because of other load on the machine, and %d remained disturbed.\n",
		repeated, len(r.Samples), disturbed)
	if r.Retries > 0 {
		text += fmt.Sprintf("- **Failed samples of other brokers that were tried again:** %d.\n", r.Retries)
	}
	return text
}

// headlineRows returns the rows with a headline ratio to RabbitMQ. The floor has its own table.
func (r *Report) headlineRows() []row {
	return r.rows(func(row row) bool { return row.isHeadline(IDClassic) || row.isHeadline(IDRabbitMQ) })
}

// readmeTable has the headline rows that are rates, without RabbitMQ's own figures.
func (r *Report) readmeTable() string {
	lines := [][]string{{"Workload", "Warren, per second", "vs. quorum queues", "vs. classic queues"}}
	for _, row := range r.headlineRows() {
		if !row.figure.moreIsBetter {
			continue
		}
		ratio := func(reference string) string {
			return formatRatios(r.pairedRatio(row.key, row.figure, IDWarren, reference))
		}
		warren := number(r.summary(IDWarren, row.key, row.figure).median)
		lines = append(lines, []string{row.title(), warren, ratio(IDRabbitMQ), ratio(IDClassic)})
	}
	rabbitMQ, _ := r.broker(IDRabbitMQ)
	version, _, _ := strings.Cut(rabbitMQ.Version, " ")
	warren, _ := r.broker(IDWarren)
	release, _, _ := strings.Cut(warren.Version, "+")
	return fmt.Sprintf("%s\nA ratio above 1x means that Warren is better than RabbitMQ %s. A range that includes 1x is a tie.\n"+
		"Three nodes of Warren %s and the clients shared %d CPU cores.\n",
		markdownTable(lines, 1), version, release, r.Machine.Cores)
}

// slowerTable lists the workloads in which another broker beats Warren. Against RabbitMQ's replicated queues and streams, it compares
// every figure. Against the others, it omits the figures that tend to repeat the first one.
func (r *Report) slowerTable() string {
	lines := [][]string{{"Workload", "Figure", "Warren vs. the brokers that beat it"}}
	compared := func(row row, broker string) bool {
		isMain := row.first || row.figure.title == confirmP50.title || row.figure.title == memory.title
		return broker == IDRabbitMQ || (broker != IDFloor && !IsWarrenVariant(broker) && isMain)
	}
	for _, row := range r.rows(func(row) bool { return true }) {
		var losses []string
		for _, b := range r.Brokers {
			if ratio := r.pairedRatio(row.key, row.figure, IDWarren, b.ID); compared(row, b.ID) && ratio.valid > 0 && ratio.median < 1 {
				losses = append(losses, row.brokerTitle(b)+": "+formatRatios(ratio))
			}
		}
		if len(losses) > 0 {
			lines = append(lines, []string{row.title(), row.figure.title, strings.Join(losses, "<br>")})
		}
	}
	if len(lines) == 1 {
		return "No other broker beats Warren in this run.\n"
	}
	return markdownTable(lines, 3)
}

// charts returns the charts of the benchmark page, by name. Together they show the first figure of every workload that RabbitMQ runs.
func (r *Report) charts() map[string]ratioChart {
	charts := map[string]ratioChart{
		"patterns": {title: "Warren against RabbitMQ in everyday patterns with one client"},
		"steady":   {title: "Warren against RabbitMQ under steady load"},
		"setups":   {title: "Warren against RabbitMQ with more clients, with cloud latencies, and on one node"},
	}
	for _, row := range r.rows(func(row row) bool { return row.first && row.kind != ScaleOut }) {
		name, label := "steady", row.title()
		switch {
		case row.key.Setup != Local || row.key.Clients > 1:
			name = "setups"
		case row.kind == Pattern:
			name = "patterns"
		}
		if row.kind == Latency {
			label += " (latency)"
		} else if !row.figure.moreIsBetter {
			label += " (CPU)"
		}
		c := charts[name]
		c.lines = append(c.lines, chartLine{label, [2]summary{
			r.pairedRatio(row.key, row.figure, IDWarren, IDRabbitMQ),
			r.pairedRatio(row.key, row.figure, IDWarren, IDClassic),
		}})
		charts[name] = c
	}
	return charts
}
