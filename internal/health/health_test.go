package health

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// intact returns the facts of a healthy cluster with one queue group. Node n1 leads, and the first three nodes have the replicas.
func intact(nodes int) *Facts {
	f := &Facts{Groups: []GroupFacts{{ID: 7, Leader: "n1", Size: 3}}}
	for i := range nodes {
		name := fmt.Sprint("n", i+1)
		replica := ReplicaFacts{Node: name, Reported: true, Voter: true}
		f.Nodes = append(f.Nodes, NodeFacts{Name: name, Contact: Responded, Report: new(Report)})
		f.Meta.Replicas = append(f.Meta.Replicas, replica)
		if i < 3 {
			f.Groups[0].Replicas = append(f.Groups[0].Replicas, replica)
		}
	}
	return f
}

// silence removes a node's response.
func (f *Facts) silence(node int, contact Contact) {
	f.Nodes[node].Contact, f.Nodes[node].Report = contact, nil
	f.Meta.Replicas[node].Reported, f.Groups[0].Replicas[node].Reported = false, false
}

func kinds(c *Cluster) string {
	var names []string
	for _, p := range c.Problems {
		names = append(names, strings.TrimSuffix(p.Kind+":"+p.Cause, ":"))
	}
	return strings.Join(names, " ")
}

func TestOneFaultOnTheThirdNode(t *testing.T) {
	const fragile = " no_failure_tolerance"
	report := func(r Report) func(*Facts) { return func(f *Facts) { f.Nodes[2].Report = &r } }
	replica := func(change func(*ReplicaFacts)) func(*Facts) {
		return func(f *Facts) { change(&f.Groups[0].Replicas[2]) }
	}
	for name, tc := range map[string]struct {
		fault         func(*Facts)
		node, replica State
		group         string
		tolerated     int
		problems      string
	}{
		"none":              {func(*Facts) {}, Serving, Counts, GroupOK, 1, ""},
		"entries in flight": {replica(func(r *ReplicaFacts) { r.Behind = MaxLag }), Serving, Counts, GroupOK, 1, ""},
		"down":              {func(f *Facts) { f.silence(2, NoContact) }, Down, Degraded, GroupUnderReplicated, 0, "node_down" + fragile},
		"no response":       {func(f *Facts) { f.silence(2, Connected) }, Unknown, Unknown, GroupUnknown, 0, ""},
		"no report":         {func(f *Facts) { f.Nodes[2].Report = nil }, Unknown, Unknown, GroupUnknown, 0, ""},
		"older release":     {report(Report{Partial: true}), Unknown, Counts, GroupOK, 1, ""},
		"starting":          {report(Report{Waiting: "x"}), Degraded, Counts, GroupOK, 1, "node_not_serving:starting"},
		"drained":           {report(Report{Drained: true, Suspended: true}), Degraded, Counts, GroupOK, 1, "node_not_serving:maintenance"},
		"being removed":     {report(Report{Drained: true, Retiring: true}), Degraded, Counts, GroupOK, 1, "node_not_serving:being_removed"},
		"suspended":         {report(Report{Suspended: true}), Degraded, Counts, GroupOK, 1, "node_not_serving:listeners_suspended"},
		"connection limit":  {report(Report{AtConnectionLimit: true}), Degraded, Counts, GroupOK, 1, "node_not_serving:connection_limit"},
		"no lease":          {report(Report{LeaseFailing: true}), Degraded, Counts, GroupOK, 1, "node_not_serving:stale_metadata"},
		"stopping":          {report(Report{Stopping: true}), Degraded, Degraded, GroupUnderReplicated, 0, "node_not_serving:stopping" + fragile},
		"disk alarm":        {report(Report{DiskAlarm: true}), Degraded, Degraded, GroupUnderReplicated, 0, "resource_alarm:disk" + fragile},
		"full disk":         {report(Report{DiskFull: true}), Degraded, Degraded, GroupUnderReplicated, 0, "resource_alarm:disk" + fragile},
		"full, with alarm":  {report(Report{DiskAlarm: true, DiskFull: true}), Degraded, Degraded, GroupUnderReplicated, 0, "resource_alarm:disk" + fragile},
		"stalled disk":      {report(Report{DiskStalled: true}), Degraded, Degraded, GroupUnderReplicated, 0, "slow_node:disk" + fragile},
		"memory alarm":      {report(Report{MemoryAlarm: true}), Degraded, Counts, GroupOK, 0, "resource_alarm:memory" + fragile},
		"relayed":           {report(Report{Relayed: []string{"n1"}}), Serving, Counts, GroupOK, 0, "relayed_link:unknown" + fragile},
		"second cluster":    {report(Report{ClaimedBy: "n5 (10.0.0.5:7946)"}), Serving, Counts, GroupOK, 1, "second_cluster"},
		"slow":              {func(f *Facts) { f.Nodes[2].Slow, f.Nodes[2].SlowCause = true, "cpu" }, Degraded, Counts, GroupOK, 1, "slow_node:cpu"},
		"clock":             {func(f *Facts) { f.Nodes[2].Skew = time.Minute }, Serving, Counts, GroupOK, 1, "clock_skew"},
		"missing files": {
			replica(func(r *ReplicaFacts) { r.MissingSegments = 4 }), Serving, Degraded, GroupLagging, 0, "replicas_degraded:missing_segments" + fragile,
		},
		"far behind": {replica(func(r *ReplicaFacts) { r.Behind = MaxLag + 1 }), Serving, Degraded, GroupLagging, 0, "replicas_degraded:lagging" + fragile},
		"overdue":    {replica(func(r *ReplicaFacts) { r.Overdue = true }), Serving, Degraded, GroupLagging, 0, "replicas_degraded:lagging" + fragile},
		"corrupt":    {replica(func(r *ReplicaFacts) { r.Corrupt = true }), Serving, Degraded, GroupDamaged, 0, "replicas_degraded:corrupt" + fragile},
		"silent": {
			replica(func(r *ReplicaFacts) { r.Silent = true }), Serving, Degraded, GroupUnderReplicated, 0, "replicas_degraded:out_of_contact" + fragile,
		},
		"no vote":  {replica(func(r *ReplicaFacts) { r.Voter = false }), Serving, Degraded, GroupUnderReplicated, 0, "replicas_degraded:not_voter" + fragile},
		"replaced": {replica(func(r *ReplicaFacts) { r.Replaced = true }), Serving, Degraded, GroupUnderReplicated, 0, "replicas_degraded:replaced" + fragile},
		"not open": {replica(func(r *ReplicaFacts) { r.Reported = false }), Serving, Degraded, GroupUnderReplicated, 0, "replicas_degraded:not_open" + fragile},
	} {
		t.Run(name, func(t *testing.T) {
			f := intact(3)
			tc.fault(f)
			c := Assess(f)
			n, g := c.Node("n3"), &c.Groups[0]
			got := fmt.Sprintln(n.State, g.Replicas[2].State, g.Status, c.Tolerance.Failures, kinds(c))
			if want := fmt.Sprintln(tc.node, tc.replica, tc.group, tc.tolerated, tc.problems); got != want {
				t.Errorf("got  %swant %s", got, want)
			}
			if (n.Reason == "") != (n.State == Serving) || (g.Reason == "") != (g.Status == GroupOK) {
				t.Errorf("the node's reason is %q, and the group's is %q", n.Reason, g.Reason)
			}
			well := tc.problems == "" && tc.node == Serving
			if (c.Verdict() == Healthy) != well || (len(c.Reasons()) == 0) != well {
				t.Errorf("the verdict is %s, because %q", c.Verdict(), c.Reasons())
			}
			if critical := c.Needs(g, "n2"); critical != (tc.replica != Counts || name == "relayed") {
				t.Errorf("n2 is quorum-critical: %t", critical)
			}
		})
	}
}

func TestNodesWithDiskAlarmsCanRestartUnlessAnotherDiskIsFull(t *testing.T) {
	for _, full := range []bool{false, true} {
		f := intact(3)
		f.Nodes[1].Report, f.Nodes[2].Report = &Report{DiskAlarm: true}, &Report{DiskAlarm: true, DiskFull: full}
		c := Assess(f)
		if g := &c.Groups[0]; !c.Needs(g, "n1") || c.Needs(g, "n2") != full || c.Needs(g, "n3") {
			t.Errorf("n3 is full: %t; quorum-critical: %t, %t, %t", full, c.Needs(g, "n1"), c.Needs(g, "n2"), c.Needs(g, "n3"))
		}
	}
}

func TestToleranceNeedsANodeForTheClients(t *testing.T) {
	for drained, want := range []int{1, 1, 0, 0} {
		f := intact(3)
		for i := range drained {
			f.Nodes[i].Report.Drained = true
		}
		if c := Assess(f); c.Tolerance.Failures != want || (c.Verdict() == Healthy) != (drained == 0) {
			t.Errorf("%d drained nodes: %s, and %d failures are tolerated, want %d", drained, c.Verdict(), c.Tolerance.Failures, want)
		}
	}
}

func TestAGroupNeedsAsManyReplicasAsTheNodesAllow(t *testing.T) {
	if c := Assess(intact(1)); c.Verdict() != Healthy || c.Groups[0].Status != GroupOK || c.Needs(&c.Groups[0], "n1") {
		t.Errorf("a single node is %s, because %q", c.Verdict(), c.Reasons())
	}
	f := intact(4)
	f.Groups[0].Replicas = f.Groups[0].Replicas[:2]
	c := Assess(f)
	if g := c.Groups[0]; g.Status != GroupUnderReplicated || g.Reason != "the group has 2 of 3 replicas" || kinds(c) != "under_replicated no_failure_tolerance" {
		t.Errorf("the group is %s, because %s; problems: %s", g.Status, g.Reason, kinds(c))
	}
}

func TestAFullDiskIsNoLossOfTheMajority(t *testing.T) {
	f := intact(1)
	f.Nodes[0].Report.DiskAlarm = true
	if c := Assess(f); kinds(c) != "resource_alarm:disk" || c.Meta.Majority != HasMajority || len(c.Tolerance.Unavailable) > 0 {
		t.Errorf("%s, %+v", kinds(c), c.Tolerance)
	}
}

func TestALostMajorityIsReportedOnce(t *testing.T) {
	f := intact(3)
	f.silence(1, NoContact)
	f.silence(2, NoContact)
	f.Nodes[0].Report.NoMetaLeader, f.Groups[0].Leader = true, ""
	if c := Assess(f); kinds(c) != "node_down node_down no_metadata_majority no_leader" || c.Nodes[0].State != Degraded {
		t.Errorf("%s; n1 is %s", kinds(c), c.Nodes[0].State)
	}
}

func TestReadinessIgnoresLoadAndDiskAlarms(t *testing.T) {
	for _, tc := range []struct {
		report Report
		want   Cause
	}{
		{Report{LeaseFailing: true, CannotConfirm: true}, StaleMetadata},
		{Report{AtConnectionLimit: true, LeaseFailing: true, DiskAlarm: true, MemoryAlarm: true}, ""},
		{Report{AtConnectionLimit: true, DiskStalled: true}, DiskStalled},
		{Report{Suspended: true}, Suspended},
		{Report{Waiting: "x", NoMetaLeader: true}, Starting},
	} {
		if got := tc.report.Unready().Cause; got != tc.want {
			t.Errorf("%+v: %q, want %q", tc.report, got, tc.want)
		}
	}
}

func TestAGroupThatAskedForOneReplicaIsAProblemOnlyWhileItsNodeIsDown(t *testing.T) {
	f := intact(3)
	f.Groups = append(f.Groups, GroupFacts{ID: 8, Leader: "n3", Size: 1, Replicas: f.Groups[0].Replicas[2:]})
	if c := Assess(f); c.Verdict() != Healthy || c.Tolerance.Failures != 0 || c.Needs(&c.Groups[1], "n3") {
		t.Errorf("the cluster is %s, because %q; %d failures are tolerated", c.Verdict(), c.Reasons(), c.Tolerance.Failures)
	}
	f.silence(2, NoContact)
	f.Groups[1].Leader = ""
	if got, want := kinds(Assess(f)), "node_down no_leader no_failure_tolerance"; got != want {
		t.Errorf("with the node down, the problems are %q, want %q", got, want)
	}
}

func TestAnUnusedGroupHoldsUpNothing(t *testing.T) {
	f := intact(3)
	f.Groups = append(f.Groups, GroupFacts{ID: 8, Leader: "n2", Size: 2, Empty: true, Unused: true, Replicas: f.Groups[0].Replicas[1:]})
	if c := Assess(f); c.Verdict() != Healthy || c.Needs(&c.Groups[1], "n3") {
		t.Errorf("the cluster is %s, because %q, or the group needs its node", c.Verdict(), c.Reasons())
	}
	f.silence(2, NoContact)
	f.Groups[1].Leader = ""
	for _, f.Groups[1].Unused = range []bool{true, false} { // any empty group is unused once it has lost the nodes of its majority
		c := Assess(f)
		if got, want := kinds(c), "node_down no_failure_tolerance"; got != want || len(c.Tolerance.Unavailable) > 0 {
			t.Errorf("the problems are %q, want %q; unavailable groups: %v", got, want, c.Tolerance.Unavailable)
		}
		if g := &c.Groups[1]; g.Awaits("n1") || g.Awaits("n2") || c.Needs(g, "n2") {
			t.Error("the group holds up a restart")
		}
	}
}
