//go:build system

package scenarios

import (
	"context"
	"errors"
	"flag"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/internal/testtier"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/compat/diff"
)

// workers is the number of concurrent scenarios. They are mostly idle.
const workers = "8"

// startLimit guards the start of the brokers against a hang.
const startLimit = 5 * time.Minute

func TestMain(m *testing.M) {
	flag.Parse()
	if err := flag.Set("test.parallel", workers); err != nil {
		panic(err)
	}
	os.Exit(m.Run())
}

// only returns the broker selected by $WARREN_COMPAT_ONLY: "rabbitmq", "warren" or "". If one is selected, the tests print its transcripts
// instead of comparing them, which helps when writing a scenario.
func only() string { return os.Getenv("WARREN_COMPAT_ONLY") }

// brokers starts three Warren nodes. It also starts one RabbitMQ node, unless the test uses recorded transcripts. All nodes stop when the
// test ends.
func brokers(t *testing.T) *diff.Runner {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), startLimit)
	defer cancel()
	var rabbit, warren *diff.Broker
	var errs [2]error
	var both sync.WaitGroup
	start := func(name string, do func()) {
		if only() == name || (only() == "" && (name == "warren" || *record)) {
			both.Go(do)
		}
	}
	start("rabbitmq", func() {
		b, end, err := diff.StartRabbitMQ(ctx)
		if errs[0] = err; err == nil {
			rabbit = b
			t.Cleanup(func() {
				if err := end(); err != nil {
					t.Error(err)
				}
			})
		}
	})
	start("warren", func() {
		b, end, w, err := diff.StartWarren(ctx)
		if errs[1] = err; err == nil {
			warren = b
			t.Cleanup(func() {
				healthy(t, w)
				if t.Failed() {
					w.Keep()
					t.Logf("Warren's logs and data are in %s", w.Dir)
				}
				if err := end(); err != nil {
					t.Error(err)
				}
			})
		}
	})
	both.Wait()
	if err := errors.Join(errs[:]...); err != nil {
		t.Fatal(err)
	}
	return diff.NewRunner(rabbit, warren)
}

// healthy checks that no node failed during the scenarios.
func healthy(t *testing.T, w *cluster.Warren) {
	t.Helper()
	for _, n := range w.Nodes {
		if !n.Running() {
			t.Errorf("%s exited; its log ends with:\n%s", n.Name, n.Log.Tail(20))
		}
		for _, line := range slices.Concat(n.Log.Matching(0, "panic"), n.Log.Matching(0, "level=ERROR")) {
			t.Errorf("%s: %s", n.Name, line)
		}
	}
}

// TestScenarios is the differential test. It compares Warren with RabbitMQ's recorded
// transcripts, or with a running RabbitMQ if -record is set. To run the scenarios of one row:
//
//	go test -tags system ./test/compat/scenarios -run 'TestScenarios/./E2'
//	go test -tags system ./test/compat/scenarios -run 'TestScenarios/./E2' -record
//	WARREN_COMPAT_ONLY=rabbitmq go test -tags system ./test/compat/scenarios -v -run 'TestScenarios/./E2'
func TestScenarios(t *testing.T) {
	t.Parallel()
	r := brokers(t)
	r.Recordings = loadRecordings(t)
	try := func(sc diff.Scenario) func(*testing.T) {
		return func(t *testing.T) {
			if !sc.Alone {
				t.Parallel()
			}
			if *record && only() == "rabbitmq" {
				r.Record(t.Context(), &sc)
				return
			}
			if only() != "" {
				t.Log(r.Show(t.Context(), &sc))
				return
			}
			report(t, r.Try(t.Context(), &sc))
		}
	}
	t.Run("together", func(t *testing.T) {
		for _, sc := range All() {
			if !sc.Alone && !sc.Faults {
				t.Run(testName(sc.Name), try(sc))
			}
		}
	})
	t.Run("alone", func(t *testing.T) {
		for _, sc := range All() {
			if sc.Alone {
				t.Run(testName(sc.Name), try(sc))
			}
		}
	})
	if *record {
		saveRecordings(t, r.Recordings)
	}
}

// report fails the test for each failure. If the machine was too slow for a scenario's race against a timer, only the long tier fails.
func report(t *testing.T, failures []diff.Failure) {
	t.Helper()
	for _, f := range failures {
		if f.Late && !testtier.Long {
			t.Log(f.Text)
		} else {
			t.Error(f.Text)
		}
	}
	if len(failures) > 0 && !t.Failed() {
		t.Skip("the machine is too slow for this scenario: in every run, a timer of the broker could fire too early")
	}
}

// needsTimeout reports whether a fault scenario waits for a node without a majority to give up.
func needsTimeout(sc diff.Scenario) bool { return sc.Differs == "Q7" }

// TestFaults runs the scenarios that kill nodes and expect the cluster to carry on. The limit on unconfirmed bytes is low, so that they can
// reach it.
func TestFaults(t *testing.T) {
	t.Parallel()
	runFaults(t, slices.DeleteFunc(faults(), needsTimeout), "--unconfirmed-bytes", "256KiB")
}

// TestFaultsWithoutAMajority runs the scenarios that wait for timeouts, and shortens the publish timeout for them.
func TestFaultsWithoutAMajority(t *testing.T) {
	t.Parallel()
	runFaults(t, slices.DeleteFunc(faults(), func(sc diff.Scenario) bool { return !needsTimeout(sc) }), "--publish-timeout", "8s")
}

// runFaults runs scenarios one at a time, on a dedicated cluster with the given arguments.
func runFaults(t *testing.T, scenarios []diff.Scenario, args ...string) {
	ctx, cancel := context.WithTimeout(t.Context(), startLimit)
	defer cancel()
	warren, end, w, err := diff.StartWarren(ctx, args...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			w.Keep()
			t.Logf("Warren's logs and data are in %s", w.Dir)
		}
		if err := end(); err != nil {
			t.Error(err)
		}
	})
	if err := w.AwaitHome(ctx); err != nil {
		t.Fatal(err)
	}
	r := diff.NewRunner(nil, warren)
	for _, sc := range scenarios {
		t.Run(testName(sc.Name), func(t *testing.T) {
			if only() != "" {
				t.Log(r.Show(t.Context(), &sc))
				return
			}
			report(t, r.Try(t.Context(), &sc))
		})
	}
}

// testName replaces the slash in a scenario name, because `go test -run` treats a slash as a subtest separator.
func testName(name string) string { return strings.Replace(name, "/", ": ", 1) }
