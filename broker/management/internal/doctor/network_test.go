package doctor

import (
	"fmt"
	"strings"
	"testing"

	"github.com/warrenmq/warren/internal/health"
	"github.com/warrenmq/warren/internal/linkfault"
)

func TestTheRemedyForANodeThatRunsIsNeverToStartIt(t *testing.T) {
	for want, link := range map[string]health.Link{
		"from a to port 7947 of b": {Cause: linkfault.Dropped, Heartbeats: true},
		"only one direction":       {Cause: linkfault.Dropped, Gossips: true, GossipDead: true},
		"(MTU). Gossip":            {Cause: linkfault.LargePackets, Detail: "only small packets arrive", Gossips: true},
		"Lower the MTU":            {Cause: linkfault.LargePackets, Gossips: true},
		"same cluster secret":      {Cause: linkfault.Credentials},
		"unknown; odd error":       {Cause: linkfault.Unknown, Detail: "odd error", Gossips: true},
		"CPU limit":                {Cause: linkfault.NoHandshake, Announced: health.CPU},
	} {
		link.Peer, link.Address, link.Broken = "b", "10.0.0.2:7947", true
		nodes := []health.NodeFacts{{Name: "a", Contact: health.Responded, Report: &health.Report{Links: []health.Link{link}}}, {Name: "b"}}
		c := Cluster{Health: *health.Assess(&health.Facts{Nodes: nodes, Groups: []health.GroupFacts{{ID: 1}}})}
		if got := fmt.Sprint(c.findings()); !strings.Contains(got, want) || strings.Contains(strings.ToLower(got), " start ") {
			t.Errorf("got %s, want %q and no advice to start a node", got, want)
		}
	}
}

func TestACutOffNodeSpeaksOnlyForItself(t *testing.T) {
	for first, report := range map[string]health.Report{
		health.NodeUnreachable: {Links: []health.Link{{Peer: "a", Broken: true, Heartbeats: true}, {Peer: "b", Broken: true, Gossips: true}}},
		health.SecretMismatch:  {OtherSecret: "a node at 10.0.0.1"},
		health.NodeDown:        {},
	} {
		report.Paused = "it cannot reach a majority of its cluster"
		group := health.GroupFacts{Replicas: []health.ReplicaFacts{
			{Node: "a", Voter: true}, {Node: "b", Voter: true}, {Node: "c", Voter: true, Reported: true},
		}}
		nodes := []health.NodeFacts{{Name: "a"}, {Name: "b"}, {Name: "c", Contact: health.Responded, Report: &report}}
		c := health.Assess(&health.Facts{Nodes: nodes, Meta: group, Groups: []health.GroupFacts{group}})
		found := Diagnose(&Facts{Cluster: Cluster{Health: *c}}).Findings
		if found[0].Kind != first {
			t.Errorf("the first finding is %s, want %s", found[0].Kind, first)
		}
		findings, reasons, peersRun := fmt.Sprint(found), fmt.Sprint(c.Reasons()), first != health.NodeDown
		for _, claim := range []string{"0 of 3 nodes", "has no majority", "No leader in", "cannot accept or deliver"} {
			if strings.Contains(findings+reasons, claim) == peersRun {
				t.Errorf("%s: want %q only if no peer runs, got %s %s", first, claim, findings, reasons)
			}
		}
		for _, text := range []string{findings, reasons} {
			if strings.Contains(text, "only the view of c") != peersRun || strings.Count(text, "because") != 1 {
				t.Errorf("%s: got %s", first, text)
			}
		}
	}
}

func TestAConnectionLimitFromOpenFilesNamesThatLimit(t *testing.T) {
	node := health.NodeFacts{Name: "a", Contact: health.Responded, Report: &health.Report{AtConnectionLimit: true, OpenFileLimit: 256}}
	c := Cluster{Health: *health.Assess(&health.Facts{Nodes: []health.NodeFacts{node}})}
	if found := c.findings(); found[0].Remedy != openFilesRemedy || !strings.Contains(fmt.Sprint(found), "open file limit of 256") {
		t.Errorf("got %v", found)
	}
}

func TestSymptomsOfACPULimitAreNotBlamedOnTheNetwork(t *testing.T) {
	report := &health.Report{LeaseFailing: true, Throttling: &health.Throttling{Cores: 0.04, Percent: 100}}
	c := Cluster{Health: *health.Assess(&health.Facts{
		Nodes: []health.NodeFacts{{Name: "a", Contact: health.Responded, Report: report}},
		Meta:  health.GroupFacts{Replicas: []health.ReplicaFacts{{Node: "a", Reported: true, Voter: true}}},
	})}
	if got := fmt.Sprint(c.findings()); strings.Contains(got, "network") || !strings.Contains(got, "finding cpu_throttled") {
		t.Errorf("got %s", got)
	}
}
