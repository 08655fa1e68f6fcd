//go:build linux

package bench

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

func brokers(ids ...string) (list []Broker) {
	for _, id := range ids {
		list = append(list, Broker{ID: id, Title: id, Version: "1.0"})
	}
	return list
}

func TestSummary(t *testing.T) {
	failed := Result{PerSec: 1, Error: "timeout"}
	for _, tc := range []struct {
		samples []Result
		want    string
	}{
		{nil, "not run"},
		{[]Result{failed}, "failed"},
		{[]Result{{PerSec: 5}}, "5.00"},
		{[]Result{{PerSec: 130}, {PerSec: 90}, {PerSec: 100}}, "100 ±20%"},
		{[]Result{{PerSec: 30}, failed, {PerSec: 10}}, "20.0 ±50% (1 failed)"},
		{[]Result{{}, {}}, "0.00 ±0%"},
	} {
		if got := summarize(tc.samples, confirmRate.value).String(); got != tc.want {
			t.Errorf("summary of %v = %q, want %q", tc.samples, got, tc.want)
		}
	}
}

func TestNumberFormatting(t *testing.T) {
	for v, want := range map[float64]string{0.123: "0.12", 9.999: "10.0", 99.99: "100", 743.4: "743", 3513: "3,510", 1234567: "1,230,000", -1500: "-1,500"} {
		if got := number(v); got != want {
			t.Errorf("number(%v) = %q, want %q", v, got, want)
		}
	}
}

func TestRatiosAreRoundedToWarrensDisadvantage(t *testing.T) {
	for ratio, want := range map[float64]string{0.29: "0.29x", 0.999: "0.99x", 1.259: "1.25x", 2: "2.0x", 11.49: "11.4x"} {
		if got := formatRatio(ratio); got != want {
			t.Errorf("formatRatio(%v) = %q, want %q", ratio, got, want)
		}
	}
	if got, want := formatMultiples(summarizeValues([]float64{1.1, 1.401, 2.01})), "1.41x (1.10–2.1)"; got != want {
		t.Errorf("multiples of the floor: %q, want %q", got, want)
	}
}

func TestTerminalReportShowsPairedRatiosBeforeAndAfter(t *testing.T) {
	r := Report{Brokers: brokers(IDClassic, IDRabbitMQ, IDNATS, IDBefore, IDWarren), Samples: []Result{
		{Broker: IDRabbitMQ, Workload: "12b", Round: 1, CPU: 150},
		{Broker: IDNATS, Workload: "12b", Round: 1, Error: "timeout"},
		{Broker: IDWarren, Workload: "12b", Round: 1, CPU: 10},
	}}
	for broker, rates := range map[string][]float64{IDRabbitMQ: {100, 200, 400}, IDBefore: {100, 100, 100}, IDWarren: {300, 200, 1000}} {
		for i, rate := range rates {
			r.Samples = append(r.Samples, Result{Broker: broker, Workload: "sync64", Round: i + 1, PerSec: rate})
		}
	}
	checkContains(t, r.Tables(),
		"### Steady load on 3 nodes | Workload | Figure | rabbitmq | nats | before | warren "+
			"| Before vs. quorum | Warren vs. quorum | Warren vs. before |",
		"| `sync64` | Confirms/s | 200 ±75% | not run | 100 ±0% | 300 ±133% | 0.50x (0.25–1.00) | **2.5x (1.00–3.0)** | 3.0x (2.0–10.0) |",
		"| `12b` | CPU µs per message | 150 | failed | not run | 10.0 | | 15.0x | |",
	)
	if empty := (&Report{}).Tables(); strings.Contains(empty, "###") {
		t.Errorf("a run without samples has tables:\n%s", empty)
	}
}

func TestEveryWorkloadHasATitleAndADefinition(t *testing.T) {
	page := readFile(t, repository, referencePage)
	definitions := page[strings.Index(page, "\n## Workloads\n"):]
	titles := maps.Clone(workloadTitles)
	for _, w := range append(AllWorkloads(0), DisruptionWorkloads(0)...) {
		if workloadTitles[w.Name] == "" || !strings.Contains(definitions, "`"+w.Name+"`") {
			t.Errorf("workload %s lacks a title, or a definition in %s", w.Name, referencePage)
		}
		delete(titles, w.Name)
	}
	if len(titles) > 0 {
		t.Errorf("titles without a workload: %v", titles)
	}
}

func TestEveryHeadlineIsInATable(t *testing.T) {
	r := completeRun()
	if got := strings.Count(r.table(r.headlineRows(), row.title)+r.floorTable(), "**") / 2; got != len(headlines) {
		t.Errorf("%d bold ratios for %d headlines", got, len(headlines))
	}
}

func TestFanoutCountsPublishesOnlyAmongTheManyQueuesWorkloads(t *testing.T) {
	for kind, want := range map[Kind]int64{Messages: 120, ManyQueues: 10} {
		l := &load{workload: Workload{Kind: kind}}
		l.confirmed.Store(10)
		l.delivered.Store(120)
		if got := l.count(); got != want {
			t.Errorf("kind %d counts %d messages, want %d", kind, got, want)
		}
	}
}

func TestRoutingKeys(t *testing.T) {
	for _, tc := range []struct {
		queues, publisher, publishers int
		want                          []string
	}{
		{1, 63, 64, []string{"q-0"}},
		{4, 2, 4, []string{"q-2"}},
		{3, 0, 1, []string{"q-0", "q-1", "q-2"}},
	} {
		if got := (Topology{Name: "q", Queues: tc.queues}).routingKeys(tc.publisher, tc.publishers); !slices.Equal(got, tc.want) {
			t.Errorf("%+v: keys %v", tc, got)
		}
	}
}
