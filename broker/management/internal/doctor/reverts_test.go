package doctor

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/internal/health"
)

func TestARevertIsAFindingInItsVirtualHost(t *testing.T) {
	report := &health.Report{CertificatesChecked: true, Reverts: []health.Revert{
		{Cause: "of_node", What: "a replica differed", Loss: "its last entries"},
		{Cause: "visible", VHost: "/", Queue: "orders"},
		{Cause: "hidden", VHost: "shop", Queue: "payroll"},
	}}
	var n health.Node
	n.Name, n.Report = "n1", report
	found := Diagnose(&Facts{Cluster: Cluster{Health: health.Cluster{Nodes: []health.Node{n}}}, VHosts: []string{"/"}}).Findings
	if len(found) != 2 || found[0].Kind != "disk_reverted" || !strings.Contains(found[0].Evidence[1], "its last entries") || found[1].Queue != "orders" {
		t.Fatalf("findings = %+v, want those of the node and of the queue orders", found)
	}
}
