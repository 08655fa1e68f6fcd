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

const repository = "../.."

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

// checkContains ignores the padding of tables.
func checkContains(t *testing.T, text string, wanted ...string) {
	t.Helper()
	for _, want := range wanted {
		if !strings.Contains(strings.Join(strings.Fields(text), " "), want) {
			t.Errorf("%q is missing from:\n%s", want, text)
		}
	}
}

// copyPages returns a directory with the repository's pages.
func copyPages(t *testing.T) string {
	root := t.TempDir()
	check(t, os.MkdirAll(filepath.Join(root, "docs/images"), 0o755))
	for _, page := range []string{mainPage, referencePage, readme} {
		check(t, os.MkdirAll(filepath.Dir(filepath.Join(root, page)), 0o755))
		check(t, os.WriteFile(filepath.Join(root, page), []byte(readFile(t, repository, page)), 0o644))
	}
	return root
}

func readPages(t *testing.T, root string) string {
	return readFile(t, root, mainPage) + readFile(t, root, referencePage) + readFile(t, root, readme)
}

func reload(t *testing.T, r *Report) *Report {
	path, err := r.Save(t.TempDir())
	check(t, err)
	r, err = Load(path)
	check(t, err)
	return r
}

func readImage(t *testing.T, root, name string) string {
	t.Helper()
	return readSVG(t, filepath.Join(root, "docs", imagePath(name)))
}

func readSVG(t *testing.T, path string) string {
	t.Helper()
	svg := readFile(t, path)
	check(t, xml.Unmarshal([]byte(svg), new(struct{})))
	if strings.Contains(svg, "NaN") || strings.Contains(svg, "Inf") {
		t.Errorf("%s has an invalid coordinate:\n%s", path, svg)
	}
	return svg
}

// addSamples completes a broker's samples of a workload. Every figure improves in proportion to speed.
func addSamples(r *Report, w Workload, broker string, speed float64) {
	for round := range r.wanted(w, broker) {
		latency := time.Duration(4e6 / speed)
		r.Samples = append(r.Samples, Result{
			Broker: broker, Workload: w.Name, Setup: w.Setup, Clients: w.Clients, Round: round + 1, Count: int64(100 * speed), Seconds: 1,
			PerSec: 100 * speed, CPU: 400 / speed, P50: latency, P99: latency, IdlePercent: 4 / speed, NodeRSS: []int64{int64(400e6 / speed)},
		})
	}
}

// completeRun returns a default run in which Warren loses only one pattern and one stream workload.
func completeRun() *Report {
	r := &Report{Mode: ModeTable, Rounds: 3, HeadlineRounds: 5, Duration: DefaultDuration}
	r.Brokers = brokers(IDClassic, IDRabbitMQ, IDWarren, IDOneReplica, IDSevenNodes, IDFloor)
	for _, w := range DefaultWorkloads(0) {
		speeds := map[string]float64{IDClassic: 2, IDRabbitMQ: 1, IDWarren: 4, IDOneReplica: 10, IDSevenNodes: 2.5, IDFloor: 5}
		switch w.Name {
		case "get-ack":
			speeds[IDClassic] = 16
		case "replay1k":
			speeds[IDRabbitMQ] = 8
		}
		for _, b := range r.Brokers {
			addSamples(r, w, b.ID, speeds[b.ID])
		}
	}
	return r
}

func TestOneRunGeneratesThePageTheTablesAndTheReadme(t *testing.T) {
	root, r := copyPages(t), completeRun()
	r.Samples[0].Repeats, r.Samples[1].Repeats, r.Samples[1].Disturbed = 1, 2, true
	check(t, Publish(root, reload(t, r)))
	checkContains(t, readFile(t, root, mainPage),
		"3 per broker and workload, and 5 for a headline ratio", "**Disturbances:** 2 of", "and 1 remained disturbed",
		"| Saturated, 1 KiB | CPU µs per message | 200 ±0% | 400 ±0% | 100 ±0% | 2.0x (2.0–2.0) | **4.0x (4.0–4.0)** |",
		"| floor | 500 ±0% | 80.0 ±0% | | | warren | 400 ±0% | 100 ±0% | **1.25x (1.25–1.25)** |",
		"- | | Get and acknowledge | Operations/s | classic: 0.25x (0.25–0.25) | "+
			"| Replay a stream, 1 KiB | CPU ns per message | RabbitMQ stream: 0.50x (0.50–0.50) | "+
			"| Replay a stream, 1 KiB | Messages/s | RabbitMQ stream: 0.50x (0.50–0.50) | <!-- end generated: slower",
		"](../images/bench-patterns.svg)",
		"| classic | rabbitmq | warren | one-replica | Warren vs. classic | Warren vs. quorum | One replica vs. classic |",
		"| Fanout to 12 queues, 64 KiB | CPU µs per publish | 200 ±0% | 400 ±0% | 100 ±0% | 40.0 ±0% "+
			"| 2.0x (2.0–2.0) | 4.0x (4.0–4.0) | 5.0x (5.0–5.0) | <!-- end generated: many-queues",
		"| 60 queues, 100 unconfirmed | CPU µs per publish | 100 ±0% | 160 ±0% | 1.60x (1.60–1.60) | <!-- end generated: scale-out",
	)
	checkContains(t, readFile(t, root, readme),
		"-: | | Consume with a prefetch count of 1 | 400 | 4.0x (4.0–4.0) | 2.0x (2.0–2.0) | "+
			"| Publish and wait for the confirm | 400 | 4.0x (4.0–4.0) | 2.0x (2.0–2.0) | "+
			"| 64 publishers that wait for confirms | 400 | 4.0x (4.0–4.0) | 2.0x (2.0–2.0) | A ratio above 1x")
	checkContains(t, readFile(t, root, referencePage),
		"| `commit-each`, 32 clients | Operations/s | 200 ±0% | 100 ±0% | 400 ±0% |",
		"### Streams on 3 nodes | Workload | Figure | RabbitMQ stream | warren | Warren vs. RabbitMQ |",
		"### Many queues on 3 nodes", "| `60-queues` | Publishes/s | 200 ±0% | 100 ±0% | 400 ±0% | 1,000 ±0% |",
		"### Warren on 3 and 7 nodes", "| `scale-out` | CPU µs per publish | 100 ±0% | 160 ±0% | 1.60x (1.60–1.60) |",
	)
	if n := strings.Count(readImage(t, root, "steady"), ">60 queues, 100 unconfirmed (CPU)<"); n != 1 {
		t.Errorf("the chart has %d rows for 60 queues, want 1", n)
	}
	checkContains(t, readImage(t, root, "patterns"), ">Get and acknowledge<")
	checkContains(t, readImage(t, root, "steady"), ">Saturated, 1 KiB (CPU)<", ">Delivery with auto-ack (latency)<")
	checkContains(t, readImage(t, root, "setups"), ", cloud profile<", ", 1 node<", ", 32 clients<")

	pages := readPages(t, root)
	r.Brokers = append(r.Brokers, brokers(IDBefore)...)
	r.Samples = append(r.Samples, Result{Broker: IDBefore, Workload: "1k", Error: "timeout", Repeats: 1})
	check(t, Publish(root, r))
	if readPages(t, root) != pages {
		t.Error("publishing the same results with an earlier build beside them changed the pages")
	}
}

func TestPublishRefusesARunThatCannotBeTrusted(t *testing.T) {
	without := func(broker string) func(*Report) {
		return func(r *Report) {
			r.Brokers = slices.DeleteFunc(r.Brokers, func(b Broker) bool { return b.ID == broker })
			r.Samples = slices.DeleteFunc(r.Samples, func(s Result) bool { return s.Broker == broker })
		}
	}
	root := copyPages(t)
	for want, spoil := range map[string]func(*Report){
		"failed: timeout":  func(r *Report) { r.Samples[0].Error = "timeout" },
		"at least 3":       func(r *Report) { r.Rounds = 2 },
		"has samples of":   func(r *Report) { r.Duration-- },
		"2 of 3 samples":   func(r *Report) { r.Samples = r.Samples[:len(r.Samples)-1] },
		"5 of 6 samples":   func(r *Report) { r.HeadlineRounds++ },
		"on classic":       without(IDClassic),
		"on one-replica":   without(IDOneReplica),
		"on seven-nodes":   without(IDSevenNodes),
		"on floor":         without(IDFloor),
		"on nats":          func(r *Report) { r.Brokers = append(r.Brokers, brokers(IDNATS)...) },
		"workload fanout ": func(r *Report) { r.Samples = append(r.Samples, Result{Broker: IDWarren, Workload: "fanout"}) },
		"remained disturbed": func(r *Report) {
			for i := range len(r.Samples)/10 + 1 {
				r.Samples[i].Disturbed = true
			}
		},
	} {
		r := completeRun()
		spoil(r)
		if err := Publish(root, r); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
	if readPages(t, root) != readPages(t, repository) {
		t.Error("a refused run changed the pages")
	}
}

func TestPublishChangesNoPageIfOneLacksASection(t *testing.T) {
	root := copyPages(t)
	check(t, os.WriteFile(filepath.Join(root, readme), []byte("<!-- begin generated: headline -->"), 0o644))
	before := readPages(t, root)
	if err := Publish(root, completeRun()); err == nil || !strings.Contains(err.Error(), "section headline is missing") {
		t.Errorf("got %v", err)
	}
	if readPages(t, root) != before {
		t.Error("the pages changed")
	}
}

func TestCurvesHaveTablesAndPlots(t *testing.T) {
	dir, r := t.TempDir(), &Report{Mode: ModeCurves, Brokers: brokers(IDRabbitMQ, IDWarren)}
	add := func(broker, curve string, x int, stopped string) {
		r.Samples = append(r.Samples, Result{
			Broker: broker, Workload: curve, X: x, Stopped: stopped, Count: 1000, Seconds: 1, CPU: 40,
			P50: time.Millisecond, P99: 9 * time.Millisecond, NodeRSS: []int64{40e6 + 20_000*int64(x), 40e6 + 10_000*int64(x)},
		})
	}
	var tables string
	for i, curve := range Curves() {
		if paths, err := r.SavePlots(dir); err != nil || len(paths) != i {
			t.Errorf("%d curves have the plots %v: %v", i, paths, err)
		}
		add(IDRabbitMQ, curve, 700, "too slow")
		for _, x := range []int{0, 100, 10_000} {
			add(IDWarren, curve, x, "")
		}
		tables += reload(t, r).CurveTable(curve)
	}
	checkContains(t, tables,
		"| warren | | 10,000 | 30.0 | 40.0 | 380 |", // KB per connection
		"| warren | | 10,000 | 200 | 40.0 | 380 |",  // MB above idle
		"| rabbitmq | too slow | 700 | | 40.0 | 101 |",
	)
	paths, err := r.SavePlots(dir)
	if err != nil || len(paths) != len(Curves()) {
		t.Fatalf("saved the plots %v: %v", paths, err)
	}
	for _, path := range paths {
		checkContains(t, readSVG(t, path), "stopped here")
	}
}

func TestProtocolTableComparesWarrenWithRabbitMQ(t *testing.T) {
	r := &Report{Mode: ModeProtocols, Brokers: brokers(IDRabbitMQ, IDWarren), Rounds: 3}
	for _, w := range ProtocolWorkloads(0) {
		addSamples(r, w, IDRabbitMQ, 2)
		addSamples(r, w, IDWarren, 5)
	}
	checkContains(t, r.Table(),
		"| `mqtt1` | CPU µs per message | 200 ±0% | 80.0 ±0% | 2.5x (2.5–2.5) |",
		"| `mqtt2` | CPU µs per message | not run | 80.0 ±0% | |",
		"| `mqttidle` | Connections/s | 200 | 500 | 2.5x |",
		"AMQP 1.0 takes 1.00 times",
	)
}

func TestFeatureTableComparesEachFeatureWithItsBaseline(t *testing.T) {
	r := &Report{Mode: ModeFeatures, Brokers: brokers(IDWarren), Rounds: 3}
	for _, w := range FeatureWorkloads(0) {
		sample := Result{
			Broker: IDWarren, Workload: w.Name, PerSec: 900, CPU: 25, P99: 5 * time.Millisecond,
			RSSGrowth: 101e6, RSSGrowthAtRest: 50e6, MaxLateness: time.Second, PeakRSS: 150e6,
		}
		if !w.Once && !strings.HasPrefix(w.Name, "tx") {
			sample.Baseline = &Result{CPU: 20, P99: 4 * time.Millisecond, PeakRSS: 100e6}
		}
		r.Samples = append(r.Samples, slices.Repeat([]Result{sample}, r.wanted(w, IDWarren))...)
	}
	checkContains(t, reload(t, r).FeatureTable(),
		"| Deduplication | CPU µs per message | 20.0 ±0% | 25.0 ±0% | 1.25 ±0% |",
		"| Fair queue, 100,000 keys | Peak memory of a node, MB | 100 ±0% | 150 ±0% | 1.50 ±0% |",
		"| Flood under a rate quota | Confirm p99, ms | 4.00 ±0% | 5.00 ±0% | 1.25 ±0% |",
		"| Transactions across groups | Commits/s | | 900 ±0% | |",
		"| Memory growth while filling, MB | | 101 | |",
		"| Memory growth at rest, MB | | 50.0 | |",
		"| Maximum lateness, ms | | 1,000 | |",
	)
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
