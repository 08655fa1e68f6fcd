//go:build long

package chaos

import (
	"flag"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/chaos/workload"
)

var releases = flag.String("releases", "", "run TestCatchesKnownBugs against VERSION/warren in the directory at this absolute `path`")

// TestCatchesKnownBugs verifies that the campaign detects known bugs in released versions.
func TestCatchesKnownBugs(t *testing.T) {
	if *releases == "" {
		t.Skip("pass -releases with a directory that has 0.1.0/warren, 0.4.0/warren and 0.5.0/warren")
	}
	tests := []struct {
		name, version, fault, workload string
		want                           history.Kind
	}{
		{"a node with stale definitions drops confirmed messages", "0.1.0", "partition-drop", workload.AMQP, history.Lost},
		{"a resumed node delivers duplicates without the flag", "0.1.0", "pause-14s", workload.AMQP, history.Duplicate},
		{"a wiped node is ready before it has its replicas", "0.1.0", "wipe-then-stop", workload.AMQP, history.Stuck},
		{"a leader with a closed peer port keeps leading", "0.4.0", "peer-port-drop", workload.Progress, history.Stalled},
		{"a path that drops large packets is not relayed", "0.4.0", "mtu-8500-path", workload.Progress, history.Stalled},
		{"a reverted node confirms messages and discards them", "0.5.0", "revert-one", workload.Health, history.Lost},
		{"a restored cluster loses new messages", "0.5.0", "revert-all", workload.Health, history.Lost},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			report := runOrSkip(t, Config{Duration: time.Minute, Seed: 1, Warren: filepath.Join(*releases, test.version, "warren"), Faults: []string{test.fault},
				Workloads: []string{test.workload}, Out: t.TempDir()})
			if !slices.ContainsFunc(report.Violations, func(v history.Violation) bool { return v.Kind == test.want }) {
				t.Errorf("the campaign found no violation of kind %q", test.want)
			}
		})
	}
}
