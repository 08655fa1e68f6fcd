//go:build linux

package bench

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// disruptionRun returns a complete run of one setup, in which each broker is twice as good as the previous one, except in its control.
func disruptionRun(setup Setup, ids ...string) *Report {
	r := &Report{Mode: ModeDisruptions, Brokers: brokers(ids...), Rounds: 3, Duration: DisruptionDuration}
	for _, w := range DisruptionWorkloads(0) {
		for i, id := range ids {
			for round := 1; round <= r.Rounds && w.Setup == setup; round++ {
				r.Samples = append(r.Samples, Result{
					Broker: id, Workload: w.Name, Setup: setup, Round: round, Count: 200 << i, Seconds: 2,
					P50: 60 * time.Millisecond >> i, ControlP50: 10 * time.Millisecond,
					ConfirmPause: 400 * time.Millisecond >> i, DeliveryPause: 800 * time.Millisecond >> i,
				})
			}
		}
	}
	return r
}

func TestDisruptionsUpdateOnlyTheirSectionOfThePage(t *testing.T) {
	root := copyPages(t)
	check(t, PublishDisruptions(root, reload(t, disruptionRun(Local, IDRabbitMQ, IDWarren, IDBefore))))
	checkContains(t, readFile(t, root, referencePage),
		"| Workload | Figure | rabbitmq | warren | Warren vs. quorum |",
		"| 32 bulk publishers, 256 KiB | Quiet queue's confirm p50, ms | 60.0 ±0% | 30.0 ±0% | 2.0x (2.0–2.0) |",
		"| 1 bulk publisher, 256 KiB | Control queue's confirm p50, ms | 10.0 ±0% | 10.0 ±0% | 1.00x (1.00–1.00) |",
		"| 1 bulk publisher, 1,000 B | Quiet ÷ control | 6.00 ±0% | 3.00 ±0% | 2.0x (2.0–2.0) |",
		"| 32 bulk publishers, 1,000 B | Bulk messages/s | 100 ±0% | 200 ±0% | 2.0x (2.0–2.0) |",
		"| Leader killed | Pause in confirms, ms | 400 ±0% | 200 ±0% | 2.0x (2.0–2.0) |",
		"| Leader killed | Pause in deliveries, ms | 800 ±0% | 400 ±0% | 2.0x (2.0–2.0) |",
	)
	withoutSection := func(root string) string {
		pages, err := fillSections(readPages(t, root), sections{"disruptions": ""})
		check(t, err)
		return pages
	}
	if withoutSection(root) != withoutSection(repository) {
		t.Error("the pages changed outside the disruptions section")
	}
}

func TestDisruptionsAreRefusedIfTheyCannotBeTrusted(t *testing.T) {
	root := copyPages(t)
	for want, spoil := range map[string]func(*Report){
		"failed: lost":      func(r *Report) { r.Samples[0].Error = "lost" },
		"has samples of":    func(r *Report) { r.Duration-- },
		"workload failover": func(r *Report) { r.Samples = r.Samples[:len(r.Samples)-1] },
		"cloud profile":     func(r *Report) { r.Samples = append(r.Samples, disruptionRun(Cloud, IDWarren).Samples[0]) },
		"on rabbitmq": func(r *Report) {
			r.Samples = slices.DeleteFunc(r.Samples, func(s Result) bool { return s.Broker == IDRabbitMQ })
		},
	} {
		r := disruptionRun(Local, IDRabbitMQ, IDWarren)
		spoil(r)
		if err := PublishDisruptions(root, r); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
	if readPages(t, root) != readPages(t, repository) {
		t.Error("a refused run changed the pages")
	}
}

func TestBulkThroughputIsPairedWithAnEarlierBuild(t *testing.T) {
	checkContains(t, disruptionRun(Cloud, IDBefore, IDWarren).DisruptionTable(),
		"| Warren vs. before |", "| 1 bulk publisher, 256 KiB, cloud profile | Bulk messages/s | 100 ±0% | 200 ±0% | 2.0x (2.0–2.0) |")
}

func TestOnlyFailoverSamplesGetANewCluster(t *testing.T) {
	local := slices.DeleteFunc(DisruptionWorkloads(0), func(w Workload) bool { return w.Setup != Local })
	var samples []int
	for _, s := range disruptionRun(Local, IDRabbitMQ, IDWarren).schedule(local) {
		samples = append(samples, countSamples([]stage{s}))
	}
	if want := []int{24, 1, 1, 1, 1, 1, 1}; !slices.Equal(samples, want) {
		t.Errorf("the stages have %v samples, want %v", samples, want)
	}
}

func TestPauseIgnoresEarlierGapsStragglersAndRedeliveries(t *testing.T) {
	var a arrivals
	for _, e := range [][2]int64{{1, 0}, {2, 900}, {3, 1001}, {3, 1200}, {4, 1501}, {5, 1503}} {
		a.add(uint64(e[0]), time.UnixMilli(e[1]))
	}
	if got := a.longestPause(time.UnixMilli(1000)); got != 500*time.Millisecond {
		t.Errorf("the pause is %v, want 500ms", got)
	}
}

func TestFailoverFailsUntilEveryConfirmedMessageIsDelivered(t *testing.T) {
	l := &timeline{published: 3, rejected: 1}
	expect := func(want string) {
		t.Helper()
		if err := l.checkComplete(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
	l.confirmed.add(1, time.Time{})
	expect("1 of 3 messages were neither")
	l.confirmed.add(3, time.Time{})
	for _, message := range []uint64{1, 1, 2} { // neither a redelivery nor a rejected message replaces message 3
		l.delivered.add(message, time.Time{})
	}
	expect("1 of 2 confirmed messages were not delivered")
	l.delivered.add(3, time.Time{})
	check(t, l.checkComplete())
}
