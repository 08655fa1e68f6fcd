package doctor

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/internal/health"
)

func diagnosePair(p health.Pair, f Facts) (verdict, findings string, r Report) {
	node := health.NodeFacts{Name: "a", Contact: health.Responded, Report: &health.Report{CertificatesChecked: true}}
	voters := health.GroupFacts{Replicas: []health.ReplicaFacts{{Node: "a", Voter: true, Reported: true}}}
	f.Cluster.Health = *health.Assess(&health.Facts{Nodes: []health.NodeFacts{node}, Meta: voters, Pair: p})
	r = Diagnose(&f)
	var causes []string
	for _, x := range r.Findings {
		causes = append(causes, x.Cause)
	}
	return string(f.Cluster.Health.Verdict()), strings.Join(causes, " "), r
}

func TestPairIsHealthyOnlyWhileTheStandbyFollows(t *testing.T) {
	for p, want := range map[health.Pair]string{
		{}: "",
		{Role: "standby", State: "following", LagKnown: true}:                  "",
		{Role: "primary", State: "following", LagKnown: true}:                  "",
		{Role: "primary", State: "following", LagKnown: true, Blocking: true}:  "standby_lag",
		{Role: "primary", State: "lagging", LagKnown: true}:                    "lagging",
		{Role: "primary", State: "following", LagKnown: true, CallsFail: true}: "standby_unreachable",
		{Role: "primary", State: "lagging"}:                                    "lag_unknown",
		{Role: "standby", State: "lagging", LagKnown: true, NoPoint: true}:     "copy_failing",
		{Role: "fenced", State: "diverged", NeverServed: true}:                 "never_served",
		{Role: "standby", State: "copying", LagKnown: true}:                    "copying",
		{Role: "standby", State: "stopped", LagKnown: true}:                    "stopped",
		{Role: "fenced", State: "switching", LagKnown: true}:                   "switching",
		{Role: "fenced", State: "diverged", LagKnown: true}:                    "fenced",
		{Role: "primary", State: "diverged", LagKnown: true}:                   "diverged",
	} {
		verdict, got, r := diagnosePair(p, Facts{})
		if got != want || (verdict == Healthy) != (want == "") {
			t.Errorf("%+v is %s with the causes %q, want %q", p, verdict, got, want)
		}
		for _, f := range r.Findings {
			if f.Remedy == "" || len(f.Evidence) == 0 {
				t.Errorf("%+v lacks evidence or a remedy", f)
			}
		}
	}
}

func TestPrimaryReportsWhatWeakensItsPair(t *testing.T) {
	for p, want := range map[health.Pair]string{
		{Role: "primary", State: "following", LagKnown: true, Suspended: true}:             "max-lag is suspended",
		{Role: "primary", State: "following", LagKnown: true, Faults: "disk unknown down"}: "has a disk alarm, and a node that is down",
		{FormerPromoted: true}: "has forgotten was promoted",
	} {
		verdict, _, r := diagnosePair(p, Facts{})
		if verdict == Healthy || len(r.Findings) != 1 || !strings.Contains(r.Findings[0].Summary, want) || r.Findings[0].Remedy == "" {
			t.Errorf("%+v is %s with %+v, want %q", p, verdict, r.Findings, want)
		}
	}
}

func TestStoppedLinksOfAStandbyAreNoFindings(t *testing.T) {
	facts := Facts{Links: []Link{{VHost: "/", Name: "s", Shovel: true, Cause: LinkFailed}}}
	p := health.Pair{Role: "primary", State: "following", LagKnown: true}
	if _, _, r := diagnosePair(p, facts); r.Verdict != HasFindings {
		t.Errorf("the primary's verdict is %s", r.Verdict)
	}
	p.Role, p.Refusal = "standby", "this cluster is a standby"
	if _, _, r := diagnosePair(p, facts); r.Verdict != Healthy {
		t.Errorf("the standby's report is %+v", r)
	}
}
