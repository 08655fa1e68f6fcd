package doctor

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/internal/health"
)

func TestEveryCertificateProblemIsExplained(t *testing.T) {
	for _, kind := range health.CertificateKinds() {
		report := &health.Report{Certificates: []health.CertificateProblem{{Kind: kind, File: "a.pem", Uses: []string{"clustering"}}}}
		c := Cluster{Health: *health.Assess(&health.Facts{Nodes: []health.NodeFacts{{Name: "n1", Contact: health.Responded, Report: report}}})}
		f := c.findings()[0]
		if f.Kind != kind || f.Severity == "" || f.Remedy == "" || !strings.Contains(f.Summary, "certificate") ||
			!strings.HasPrefix(strings.Join(f.Evidence, ""), "a.pem, used by clustering") {
			t.Errorf("%s: got %+v", kind, f)
		}
		if state := c.Health.Nodes[0].State; state != health.Serving {
			t.Errorf("%s: the node is %s", kind, state)
		}
	}
}

func TestCertificatesOfAnOlderReleaseAreUnknown(t *testing.T) {
	c := Cluster{Health: *health.Assess(&health.Facts{Nodes: []health.NodeFacts{{Name: "n1", Contact: health.Responded, Report: new(health.Report)}}})}
	r := Diagnose(&Facts{Cluster: c})
	if len(r.Unknown) != 1 || !strings.Contains(r.Unknown[0], "certificates") || len(c.Health.Unknowns) > 0 {
		t.Errorf("got %+v, and the health model's unknowns %q", r, c.Health.Unknowns)
	}
}
