package doctor

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/internal/health"
)

func TestRemediesFitTheRoleInThePair(t *testing.T) {
	lost, full := health.Problem{Kind: health.MessagesUnavailable}, health.Problem{Kind: health.ResourceAlarm, Cause: "disk"}
	for name, c := range map[string]struct {
		pair        health.Pair
		problem     health.Problem
		has, hasNot string
	}{
		"a loss on a primary":      {health.Pair{Role: "primary", State: "following", KeepsLosses: true}, lost, "switchover", "purge"},
		"a loss below level 6":     {health.Pair{Role: "primary", State: "following"}, lost, "Back it up", "switchover"},
		"a loss without a standby": {health.Pair{}, lost, "give_up", "standby"},
		"a loss after a promotion": {health.Pair{Role: "primary", State: "diverged"}, lost, "give_up", "standby"},
		"a full standby":           {health.Pair{Role: "standby", State: "lagging"}, full, "disk space", "purge"},
	} {
		r := Diagnose(&Facts{Cluster: Cluster{Health: health.Cluster{Pair: c.pair, Problems: []health.Problem{c.problem}}}})
		if remedy := r.Findings[0].Remedy; !strings.Contains(remedy, c.has) || strings.Contains(remedy, c.hasNot) {
			t.Errorf("%s: %s", name, remedy)
		}
	}
}

func TestLeftoversOfAPromotionAreAFinding(t *testing.T) {
	r := Diagnose(&Facts{Cluster: Cluster{Health: health.Cluster{Pair: health.Pair{Leftovers: 2}}}})
	if len(r.Findings) != 1 || r.Findings[0].Kind != "promotion_leftovers" || !strings.Contains(r.Findings[0].Summary, "2 objects") {
		t.Errorf("the findings are %+v", r.Findings)
	}
}

func TestPublishersThatMaxLagBlocksAreNotAdvisedToPurge(t *testing.T) {
	pair := health.Pair{Role: "primary", Blocking: true}
	r := Diagnose(&Facts{Cluster: Cluster{Health: health.Cluster{Pair: pair}}, Blocked: []Client{{Reason: "standby lag exceeds max-lag"}}})
	if remedy := r.Findings[0].Remedy; !strings.Contains(remedy, "suspend_max_lag") || strings.Contains(remedy, "purge") {
		t.Errorf("the remedy is %q", remedy)
	}
}
