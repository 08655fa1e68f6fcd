//go:build linux

package bench

import (
	"encoding/xml"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

func sampleReports() (table, curves *Report) {
	limits := Limits{Sync: 200 * time.Microsecond, SyncCPU: 50 * time.Microsecond, WriteBandwidth: 1e9, RoundTrip: 25 * time.Microsecond}
	table = &Report{Mode: ModeTable, Brokers: brokers(IDClassic, IDRabbitMQ, IDWarren), Limits: limits, Rounds: 1, Duration: SampleDuration}
	curves = &Report{Mode: ModeCurves, Brokers: table.Brokers[1:], Limits: limits}
	add := func(r *Report, broker, workload string, x int, stopped string) {
		r.Samples = append(r.Samples, Result{
			Broker: broker, Workload: workload, X: x, Stopped: stopped, Count: 1000, Seconds: 1, PerSec: 1000, DeliveredPerSec: 1000, CPU: 40,
			P50: time.Millisecond, P99: 9 * time.Millisecond, IdlePercent: 1, NodeRSS: []int64{40e6 + 20_000*int64(x), 40e6 + 10_000*int64(x)},
		})
	}
	for _, w := range Workloads(0) {
		add(table, IDRabbitMQ, w.Name, 0, "")
		add(table, IDWarren, w.Name, 0, "")
		add(table, IDClassic, w.Name, 0, "")
	}
	for _, p := range patterns {
		for broker, rate := range map[string]float64{IDClassic: 400, IDRabbitMQ: 100, IDWarren: 500} {
			if broker == IDClassic && p.name == "get-ack" {
				rate = 2000
			}
			table.Samples = append(table.Samples, Result{Broker: broker, Workload: p.name, Clients: 1, PerSec: rate, CPU: 50})
		}
	}
	for _, curve := range Curves() {
		add(curves, IDRabbitMQ, curve, 700, "too slow")
		for _, x := range []int{0, 100, 10_000} {
			add(curves, IDWarren, curve, x, "")
		}
	}
	return table, curves
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func readFile(t *testing.T, path ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	check(t, err)
	return string(text)
}

func copyPages(t *testing.T) string {
	docs := t.TempDir()
	check(t, os.Mkdir(filepath.Join(docs, "images"), 0o755))
	for _, page := range []string{mainPage, extraPage} {
		check(t, os.WriteFile(filepath.Join(docs, page), []byte(readFile(t, "../../docs/start", page)), 0o644))
	}
	return docs
}

func TestBenchmarkPageIsGeneratedFromSavedResults(t *testing.T) {
	docs := copyPages(t)
	reload := func(r *Report) *Report {
		path, err := r.Save(docs)
		check(t, err)
		r, err = Load(path)
		check(t, err)
		return r
	}
	table, curves := sampleReports()
	check(t, Publish(docs, reload(table)))
	check(t, PublishCurves(docs, reload(curves)))
	page := readFile(t, docs, mainPage) + readFile(t, docs, extraPage)
	for _, want := range []string{
		"| 1 fdatasync and 2 round trips per confirm | 4,000 | 1,000 | 4.0x |",
		"| N × 4 cores ÷ 40 µs | 300,000 | 900,000 | 3,000,000 |",
		"| warren | | 10,000 | 30.0 | 40.0 | 380 |", // KB per connection
		"| warren | | 10,000 | 200 | 40.0 | 380 |",  // MB above idle
		"| rabbitmq | too slow | 700 | | 40.0 | 101 |",
		"| `get-ack` | **2,000** (50.0) | 100 (50.0) | 500 (50.0) | 0.25x (1.0x) | 5.0x (1.0x) |",
		"| 3 nodes, 1 client | 1 of 14: `get-ack` 0.25x | 0 of 14 |",
		"<!-- begin generated: cloud --> Not measured in this run.",
		"## Failover time",
	} {
		if !strings.Contains(strings.Join(strings.Fields(page), " "), want) {
			t.Errorf("the page lacks %q", want)
		}
	}
	for _, curve := range Curves() {
		svg := readFile(t, docs, imagePath(curve))
		check(t, xml.Unmarshal([]byte(svg), new(struct{})))
		if strings.Contains(svg, "NaN") || strings.Contains(svg, "Inf") || !strings.Contains(svg, "stopped here") {
			t.Errorf("the %s plot has an invalid coordinate or does not mark the stop:\n%s", curve, svg)
		}
	}
	table.Brokers = brokers(IDClassic, IDRabbitMQ, IDBefore, IDWarren)
	check(t, Publish(docs, table))
	if readFile(t, docs, mainPage)+readFile(t, docs, extraPage) != page {
		t.Error("publishing the same results with an earlier build beside them changed the page")
	}
}

func TestBenchmarkPageIsNotGeneratedFromAnIncompleteRun(t *testing.T) {
	table, _ := sampleReports()
	table.Samples[0].Error = "timeout"
	if err := Publish(t.TempDir(), table); err == nil || !strings.Contains(err.Error(), "workload idle on rabbitmq") {
		t.Errorf("with a failed workload: %v", err)
	}
	table, _ = sampleReports()
	table.Rounds = 3
	if err := Publish(t.TempDir(), table); err == nil || !strings.Contains(err.Error(), "1 of 3 samples") {
		t.Errorf("with missing rounds: %v", err)
	}
	for want, spoil := range map[string]func(*Report){
		"at least 10s": func(r *Report) { r.Duration-- },
		"on classic": func(r *Report) {
			r.Samples = slices.DeleteFunc(r.Samples, func(s Result) bool { return s.Broker == IDClassic })
		},
		"cloud profile": func(r *Report) {
			r.Samples = append(r.Samples, Result{Broker: IDWarren, Workload: "mixed", Setup: Cloud})
		},
	} {
		table, _ = sampleReports()
		spoil(table)
		if err := Publish(t.TempDir(), table); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
	if err := PublishCurves(t.TempDir(), &Report{}); err == nil || !strings.Contains(err.Error(), "size curve") {
		t.Errorf("without curves: %v", err)
	}
}

func TestProtocolBenchmarksUpdateOnlyTheirSectionOfThePage(t *testing.T) {
	docs := copyPages(t)
	before := readFile(t, docs, extraPage)
	r := &Report{Mode: ModeProtocols, Brokers: brokers(IDRabbitMQ, IDWarren), Rounds: 1}
	for _, w := range ProtocolWorkloads(0) {
		if err := PublishProtocols(docs, r); err == nil {
			t.Errorf("a run without workload %s was published", w.Name)
		}
		r.Samples = append(r.Samples, Result{Broker: IDWarren, Workload: w.Name, Count: 1, Seconds: 1, CPU: 10, KBPerConnection: 16})
		if w.runsOn(IDRabbitMQ) {
			r.Samples = append(r.Samples, Result{Broker: IDRabbitMQ, Workload: w.Name, Count: 1, Seconds: 1, CPU: 25, KBPerConnection: 24})
		}
	}
	check(t, PublishProtocols(docs, r))
	after := readFile(t, docs, extraPage)
	for _, want := range []string{
		"| MQTT QoS 1 | CPU µs per message | 25.0 | 10.0 | 2.5x |",
		"| MQTT QoS 2 | CPU µs per message | not run | 10.0 | |",
		"| KB per connection | 24.0 | 16.0 | 1.5x |",
	} {
		if !strings.Contains(strings.Join(strings.Fields(after), " "), want) {
			t.Errorf("the page lacks %q", want)
		}
	}
	withoutSection := func(page string) string {
		page, err := fillSections(page, map[string]string{"protocols": ""})
		check(t, err)
		return page
	}
	if withoutSection(after) != withoutSection(before) {
		t.Error("the page changed outside the protocols section")
	}
}

func TestBenchmarkPageComparesEachFeatureWithItsBaseline(t *testing.T) {
	docs := copyPages(t)
	r := &Report{Mode: ModeFeatures, Brokers: brokers(IDWarren), Rounds: 1, Duration: fullScheduleDuration}
	for _, w := range FeatureWorkloads(0) {
		sample := Result{Broker: IDWarren, Workload: w.Name, PerSec: 900, CPU: 25, P99: 5 * time.Millisecond, RSSGrowth: 101e6, RSSGrowthAtRest: 50e6, MaxLateness: time.Second}
		if !w.Once && !strings.HasPrefix(w.Name, "tx") {
			sample.Baseline = &Result{CPU: 20, P99: 4 * time.Millisecond}
		}
		r.Samples = append(r.Samples, Result{Broker: IDWarren, Workload: w.Name, Error: "not in effect"})
		if err := PublishFeatures(docs, r); err == nil || !strings.Contains(err.Error(), w.Name) {
			t.Errorf("with a failed sample of workload %s: %v", w.Name, err)
		}
		r.Samples[len(r.Samples)-1] = sample
	}
	path, err := r.Save(docs)
	check(t, err)
	r, err = Load(path)
	check(t, err)
	check(t, PublishFeatures(docs, r))
	page := strings.Join(strings.Fields(readFile(t, docs, extraPage)), " ")
	for _, want := range []string{
		"| Deduplication | CPU µs per message | 20.0 | 25.0 | 1.25 |",
		"| Flood under a rate quota | Confirm p99, ms | 4.00 | 5.00 | 1.25 |",
		"| Transactions across groups | Commits/s | | 900 | |",
		"| Memory growth while filling, MB | | 101 | |",
		"| Memory growth at rest, MB | | 50.0 | |",
		"| Maximum lateness, ms | | 1,000 | |",
	} {
		if !strings.Contains(page, want) {
			t.Errorf("the page lacks %q", want)
		}
	}
	if r.Duration /= 2; PublishFeatures(docs, r) == nil {
		t.Error("a run with fewer scheduled messages was published")
	}
}

func TestPageGenerationFailsIfASectionMarkerIsMissing(t *testing.T) {
	if _, err := fillSections("<!-- begin generated: table -->", map[string]string{"table": ""}); err == nil {
		t.Error("no error")
	}
}

func TestAxisTicks(t *testing.T) {
	for _, tc := range []struct {
		axis axis
		want string
	}{
		{linearAxis([]float64{60, 730}), "0 200 400 600 800"},
		{logAxis([]float64{3, 30}), "2 5 10 20 50"},
		{logAxis([]float64{12, 655_360}), "10 100 1k 10k 100k"},
		{logAxis([]float64{0, 0}), "0.005 0.01 0.02"},
	} {
		var labels []string
		for _, v := range tc.axis.ticks {
			labels = append(labels, shortLabel(v))
		}
		if !slices.Equal(labels, strings.Fields(tc.want)) {
			t.Errorf("ticks %v, want %s", labels, tc.want)
		}
	}
}
