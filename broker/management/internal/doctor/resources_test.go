package doctor

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/internal/health"
)

func TestAFullHTTPPortIsAFinding(t *testing.T) {
	report := &health.Report{CertificatesChecked: true, FullHTTP: map[string]int{"management": 128, "prometheus": 32}, OpenFileLimit: 1024}
	replicas := []health.ReplicaFacts{{Node: "n1", Reported: true, Voter: true}}
	c := health.Assess(&health.Facts{
		Nodes: []health.NodeFacts{{Name: "n1", Contact: health.Responded, Report: report}}, Meta: health.GroupFacts{Replicas: replicas},
	})
	if r := Diagnose(&Facts{Cluster: Cluster{Health: *c}, OnlyHealth: true}); len(r.Findings) > 0 {
		t.Errorf("the health model's findings are %+v", r.Findings)
	}
	found := Diagnose(&Facts{Cluster: Cluster{Health: *c}}).Findings
	if len(found) != 2 {
		t.Fatalf("the findings are %+v", found)
	}
	for i, want := range []struct{ cause, limit string }{{"management", "128 connections"}, {"prometheus", "32 connections"}} {
		f := found[i]
		if f.Kind != "http_connection_limit" || f.Node != "n1" || f.Cause != want.cause || !strings.Contains(f.Summary, want.limit) ||
			!strings.Contains(f.Remedy, "open file limit") {
			t.Errorf("the finding for %s is %+v", want.cause, f)
		}
	}
}
