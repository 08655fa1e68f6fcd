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

func TestCampaign(t *testing.T) {
	if report := runOrSkip(t, Config{Duration: *duration, Seed: *seed, Untimed: !testtier.Long}); !report.Passed {
		t.Errorf("the campaign found %d violations", len(report.Violations))
	}
}
