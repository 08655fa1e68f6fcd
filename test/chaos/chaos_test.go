package chaos

import (
	"errors"
	"flag"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/chaos/testbed"
	"github.com/warrenmq/warren/test/chaos/workload"
)

var (
	duration = flag.Duration("campaign", 0, "run TestCampaign for this long")
	seed     = flag.Uint64("seed", 138061, "seed of TestCampaign; the default starts with a wide range of faults")
	released = flag.String("released", "", "run TestCatchesKnownBugs against the program at this absolute `path`, built from commit 820c1b9")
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
	if *duration == 0 {
		t.Skip("pass -campaign 2m to run a campaign")
	}
	if report := runOrSkip(t, Config{Duration: *duration, Seed: *seed}); !report.Passed {
		t.Errorf("the campaign found %d violations", len(report.Violations))
	}
}

// TestCatchesKnownBugs verifies that the campaign detects known bugs in Warren's first release.
func TestCatchesKnownBugs(t *testing.T) {
	if *released == "" {
		t.Skip("pass -released with a build of commit 820c1b9")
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

// firstDeck returns a seed's first cycle of faults, in which each kind of fault occurs as often as its weight says.
func firstDeck(seed uint64) (faults []plannedFault) {
	size := 0
	for _, k := range faultKinds() {
		size += k.weight
	}
	for p := range plan(seed, 3, faultKinds()) {
		if faults = append(faults, p); len(faults) == size {
			break
		}
	}
	return faults
}

func TestPlanDependsOnlyOnTheSeed(t *testing.T) {
	same := func(a, b plannedFault) bool { return a.String() == b.String() && a.seed == b.seed }
	if !slices.EqualFunc(firstDeck(7), firstDeck(7), same) {
		t.Error("one seed gave two plans")
	}
	if slices.EqualFunc(firstDeck(7), firstDeck(8), same) {
		t.Error("two seeds gave the same plan")
	}
}

func TestFirstCycleOfPlanIncludesEveryFaultKind(t *testing.T) {
	deck := firstDeck(7)
	for _, name := range FaultNames() {
		if !slices.ContainsFunc(deck, func(p plannedFault) bool { return p.kind.name == name }) {
			t.Errorf("%s is not planned", name)
		}
	}
}

func TestFaultPlanDamagesDataOnOnlyOneNodeAtATime(t *testing.T) {
	corrupt, count := 0, 0
	for p := range plan(7, 3, faultKinds()) {
		if count++; count > 1000 {
			break
		}
		if p.a == p.b || p.a == p.c || p.b == p.c {
			t.Fatalf("fault %d names a node twice: %+v", count, p)
		}
		wipes := p.kind.name == "wipe" || p.kind.name == "wipe-then-stop"
		if !wipes && !strings.HasPrefix(p.kind.name, "bit-flip") {
			continue
		}
		if corrupt != 0 && p.a != corrupt {
			t.Fatalf("fault %d is %v while the log of n%d may be corrupt", count, p, corrupt)
		}
		if wipes {
			corrupt = 0
		} else if p.kind.name != "bit-flip-metadata" {
			corrupt = p.a
		}
	}
}

func TestUnknownFaultIsRefused(t *testing.T) {
	if _, err := selectFaults([]string{"kill", "flood"}); err == nil {
		t.Error("selectFaults accepted an unknown name")
	}
}
