package chaos

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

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
		wipes := strings.HasPrefix(p.kind.name, "wipe")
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

func TestFaultThatCannotBeInjectedIsSkippedUnlessItIsNamed(t *testing.T) {
	missing := errors.New("no cgroups")
	check := func(c capability) error { return map[capability]error{cpuQuotas: missing}[c] }
	names, skipped, err := injectable([]string{Lasting}, check)
	if err != nil || len(names) != len(lastingKinds())-1 || !slices.Equal(skipped, []string{"cpu-quota: no cgroups"}) {
		t.Errorf("the lasting faults are %v, with %q skipped and the error %v", names, skipped, err)
	}
	if _, _, err := injectable([]string{"kill", "cpu-quota"}, check); !errors.Is(err, missing) {
		t.Errorf("naming the fault returned %v, want %v", err, missing)
	}
}

func TestAimedFaultKeepsAllNodes(t *testing.T) {
	for _, p := range firstDeck(7) {
		if p = p.aimedAt(2); p.a != 2 || !slices.Equal(slices.Sorted(slices.Values(p.others())), []int{1, 3}) {
			t.Fatalf("a fault aimed at n2 has the target n%d and the order %v", p.a, p.order)
		}
	}
}

func TestRoundsOfRevertsShareTheDuration(t *testing.T) {
	for _, test := range []struct {
		faults            []string
		underLoad, rounds time.Duration
	}{
		{nil, 24 * time.Minute, 6 * time.Minute},
		{[]string{Temporary, Lasting, "old-disk"}, 30 * time.Minute, 0},
		{[]string{"revert-all"}, 0, 30 * time.Minute},
	} {
		underLoad, rounds, err := phases(Config{Duration: 30 * time.Minute, Faults: test.faults})
		if err != nil || underLoad.duration != test.underLoad || rounds.duration != test.rounds {
			t.Errorf("the phases of %v take %v and %v with the error %v, want %v and %v", test.faults, underLoad.duration, rounds.duration, err, test.underLoad, test.rounds)
		}
	}
}

func TestFaultsOfReplicaCountsGetTheirOwnCampaign(t *testing.T) {
	for _, test := range []struct {
		faults []string
		want   string
	}{
		{[]string{"kill", "standby-kill"}, "6m0s 5 [standby-kill] out/counts; 24m0s 3 [kill] out"},
		{[]string{"standby-kill"}, "30m0s 5 [standby-kill] out/counts"},
		{[]string{"kill"}, "30m0s 3 [kill] out"},
	} {
		var got []string
		for _, p := range (childConfig{Config: Config{Duration: 30 * time.Minute, Nodes: 3, Faults: test.faults, Out: "out"}}).parts() {
			got = append(got, fmt.Sprint(p.Duration, p.Nodes, p.Faults, " ", filepath.ToSlash(p.Out)))
		}
		if strings.Join(got, "; ") != test.want {
			t.Errorf("the parts of %v are %q, want %q", test.faults, got, test.want)
		}
	}
}

func TestUnknownFaultIsRefused(t *testing.T) {
	if _, err := selectFaults([]string{"kill", "flood"}); err == nil {
		t.Error("selectFaults accepted an unknown name")
	}
}
