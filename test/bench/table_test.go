//go:build linux

package bench

import (
	"slices"
	"strings"
	"testing"
	"time"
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

func TestTableShowsRatiosAndHighlightsBrokersThatBeatWarren(t *testing.T) {
	r := Report{Brokers: brokers(IDRabbitMQ, IDNATS, IDBefore, IDWarren), Samples: []Result{
		{Broker: IDRabbitMQ, Workload: "sync1", PerSec: 500},
		{Broker: IDNATS, Workload: "sync1", PerSec: 2000},
		{Broker: IDBefore, Workload: "sync1", PerSec: 400},
		{Broker: IDWarren, Workload: "sync1", PerSec: 990},
		{Broker: IDRabbitMQ, Workload: "12b", CPU: 150},
		{Broker: IDNATS, Workload: "12b", Error: "timeout"},
		{Broker: IDWarren, Workload: "12b", CPU: 10},
		{Broker: IDWarren, Workload: "idle", IdlePercent: 1.2, NodeRSS: []int64{20e6, 30e6}},
	}}
	want := []string{
		"| Workload | Figure | rabbitmq | nats | before | warren | Before vs. quorum | Warren vs. quorum | Warren vs. before |",
		"| 1 publisher that waits for each confirm | Confirms/s | 500 | **2,000** | 400 | 990 | 0.80x | 1.9x | 2.4x |",
		"| Saturated, 12 B | CPU µs per message | 150 | failed | not run | 10.0 | | 15.0x | |",
		"| Idle | CPU, % of a core | not run | not run | not run | 1.20 | | | |",
		"| Idle | Resident memory, MB | not run | not run | not run | 50.0 | | | |",
	}
	var got []string
	for line := range strings.Lines(r.Table()) {
		if !strings.Contains(line, "---") {
			got = append(got, strings.Join(strings.Fields(line), " "))
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestResultTableListsExactlyTheDefinedWorkloads(t *testing.T) {
	var workloads, shown []string
	for _, w := range slices.Concat(Workloads(time.Second), ProtocolWorkloads(time.Second)) {
		workloads = append(workloads, w.Name)
	}
	for _, row := range rows {
		shown = append(shown, row.workload)
	}
	slices.Sort(workloads)
	slices.Sort(shown)
	if shown = slices.Compact(shown); !slices.Equal(workloads, shown) {
		t.Errorf("workloads %v, rows %v", workloads, shown)
	}
}

func TestBrokerOrderRotatesBetweenRounds(t *testing.T) {
	for round, want := range []string{"abcde", "cdeab", "eabcd"} {
		got := ""
		for _, b := range order(brokers("a", "b", "c", "d", "e"), round, 3) {
			got += b.ID
		}
		if got != want {
			t.Errorf("round %d: order %s, want %s", round, got, want)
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
