//go:build system

package chaos

import (
	"errors"
	"flag"
	"os"
	"testing"
	"time"

	"github.com/warrenmq/warren/internal/testtier"
	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/chaos/testbed"
	"github.com/warrenmq/warren/test/chaos/workload"
)

var (
	duration = flag.Duration("campaign", 2*time.Minute, "how long TestCampaign injects faults")
	seed     = flag.Uint64("seed", 138061, "seed of TestCampaign; the default starts with a wide range of faults")
)

func TestMain(m *testing.M) {
	RunIfChild()
	os.Exit(m.Run())
}

func runOrSkip(t *testing.T, cfg Config) *history.Report {
	t.Helper()
	report, err := Run(t.Context(), cfg, t.Output())
	if errors.Is(err, testbed.ErrUnsupported) {
		t.Skip(err)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Log("\n" + report.String())
	return report
}

// shareMachine lets untimed campaigns run at the same time.
func shareMachine(t *testing.T) {
	if !testtier.Long {
		t.Parallel()
	}
}

func TestCampaignWithLastingFaults(t *testing.T) {
	shareMachine(t)
	cfg := Config{Duration: 30 * time.Second, Seed: 1, Faults: []string{"peer-port-drop", "mtu-8500-path"}, Workloads: []string{workload.Progress}, Untimed: !testtier.Long}
	if report := runOrSkip(t, cfg); !report.Passed {
		t.Errorf("the campaign found %d violations", len(report.Violations))
	}
}

func TestCampaignWithReplicaCounts(t *testing.T) {
	shareMachine(t)
	// Without a duration, the campaign has one fault.
	if report := runOrSkip(t, Config{Seed: 1, Faults: []string{"minority-kill"}, Untimed: !testtier.Long}); !report.Passed {
		t.Errorf("the campaign found %d violations", len(report.Violations))
	}
}

func TestCampaign(t *testing.T) {
	shareMachine(t)
	if report := runOrSkip(t, Config{Duration: *duration, Seed: *seed, Faults: []string{Temporary}, Untimed: !testtier.Long}); !report.Passed {
		t.Errorf("the campaign found %d violations", len(report.Violations))
	}
}
