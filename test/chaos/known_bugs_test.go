//go:build long

package chaos

import (
	"flag"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/chaos/workload"
)

var released = flag.String("released", "", "run TestCatchesKnownBugs against the build of Warren 0.1.0 at this absolute `path`")

// TestCatchesKnownBugs verifies that the campaign detects known bugs in Warren 0.1.0.
func TestCatchesKnownBugs(t *testing.T) {
	if *released == "" {
		t.Skip("pass -released with a build of Warren 0.1.0")
	}
	tests := []struct {
		name, fault string
		want        history.Kind
	}{
		{"a node with stale definitions drops confirmed messages", "partition-drop", history.Lost},
		{"a resumed node delivers duplicates without the flag", "pause-14s", history.Duplicate},
		{"a wiped node is ready before it has its replicas", "wipe-then-stop", history.Stuck},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			report := runOrSkip(t, Config{Duration: time.Minute, Seed: 1, Warren: *released, Faults: []string{test.fault},
				Workloads: []string{workload.AMQP}, Out: t.TempDir()})
			if !slices.ContainsFunc(report.Violations, func(v history.Violation) bool { return v.Kind == test.want }) {
				t.Errorf("the campaign found no violation of kind %q", test.want)
			}
		})
	}
}
