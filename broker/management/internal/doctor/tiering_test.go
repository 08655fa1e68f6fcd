package doctor

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/internal/health"
)

// diagnoseTiered reports on three nodes with a tiered stream, after a change to their facts.
func diagnoseTiered(change func(stores []*health.ObjectStore, g *health.GroupFacts)) Report {
	var f health.Facts
	var stores []*health.ObjectStore
	g := health.GroupFacts{ID: 4, Leader: "n1", Size: 3, Tiering: health.Tiering{Streams: 1}}
	for _, name := range []string{"n1", "n2", "n3"} {
		replica := health.ReplicaFacts{Node: name, Reported: true, Voter: true}
		f.Meta.Replicas, g.Replicas = append(f.Meta.Replicas, replica), append(g.Replicas, replica)
		stores = append(stores, &health.ObjectStore{URL: "s3://b/p", Checked: true})
	}
	change(stores, &g)
	for i, r := range g.Replicas {
		f.Nodes = append(f.Nodes, health.NodeFacts{Name: r.Node, Contact: health.Responded, Report: &health.Report{
			ObjectStore: stores[i], CertificatesChecked: true,
		}})
	}
	f.Groups = []health.GroupFacts{g}
	return Diagnose(&Facts{Cluster: Cluster{Health: *health.Assess(&f), TieredStreams: map[uint64]string{4: "history"}}})
}

func TestFindingsAboutTieringHaveEvidenceAndARemedy(t *testing.T) {
	type change = func([]*health.ObjectStore, *health.GroupFacts)
	failing := func(cause string) change {
		return func(s []*health.ObjectStore, g *health.GroupFacts) {
			s[0].Cause, s[0].Text, s[0].Detail, s[0].Since, g.Tiering.WaitingBytes = cause, "it fails", "the detail", 1000, 3<<20
		}
	}
	for _, tc := range []struct {
		change change
		kind   string
		want   []string
	}{
		{failing("unreachable"), health.StoreFailing, []string{
			"Node n1 cannot use s3://b/p, because it fails", "since 1970-01-01T00:00:01Z: the detail", "Old data stays", "3.0 MiB waiting", "object_store_endpoint",
		}},
		{failing("slow"), health.StoreFailing, []string{"request limits"}},
		{failing("denied"), health.StoreFailing, []string{"credentials", "kms:GenerateDataKey and kms:Decrypt"}},
		{failing("no_bucket"), health.StoreFailing, []string{"Create the bucket"}},
		{failing("full"), health.StoreFailing, []string{"Add space"}},
		{failing("failed"), health.StoreFailing, []string{"the store's log"}},
		{func(s []*health.ObjectStore, _ *health.GroupFacts) { s[1] = nil }, health.StoreNotConfigured, []string{"Node n2", "Set the same", "groups: 4.", "include history."}},
		{func(s []*health.ObjectStore, g *health.GroupFacts) {
			s[0].Doubt, s[1].Doubt, g.Tiering = "it was copied", "it was copied", health.Tiering{Deletions: 1}
		}, health.ObjectsNotOwned, []string{"Node n1 neither", "because it was copied", "warrenctl claim_objects --force"}},
		{func(s []*health.ObjectStore, _ *health.GroupFacts) { s[2].URL = "s3://c" }, health.StoresDiffer, []string{"n2 uses s3://b/p, n3 uses s3://c"}},
		{func(_ []*health.ObjectStore, g *health.GroupFacts) {
			g.Tiering.WaitingBytes, g.Tiering.WaitingFor, g.Tiering.Error = 1<<20, time.Hour, "read-only"
		}, health.UploadsOverdue, []string{"more than 10 minutes", "1.0 MiB", "last error was: read-only"}},
		{func(_ []*health.ObjectStore, g *health.GroupFacts) { g.Replicas[2].KeptFiles = 7 }, health.ObjectsNotVisible, []string{"Node n3", "keeps 7 files"}},
		{func(_ []*health.ObjectStore, g *health.GroupFacts) {
			g.Unavailable = []health.UnavailableFile{{Stream: "s", File: "f", Object: "s3://b/p/f", Condition: health.FileAbsent}}
		}, health.MessagesUnavailable, []string{"in the object s3://b/p/f: the object is missing, and", "Check that object_store", "Restore each object", "give_up_stream_messages"}},
	} {
		found := diagnoseTiered(tc.change).Findings
		if len(found) != 1 || found[0].Kind != tc.kind || found[0].Remedy == "" {
			t.Errorf("want one finding of the kind %s, got %+v", tc.kind, found)
		}
		for _, want := range tc.want {
			if !strings.Contains(fmt.Sprint(found), want) {
				t.Errorf("the findings lack %q: %+v", want, found)
			}
		}
	}
}

func TestDelayedDeletionsAreNotedWithoutChangingTheVerdict(t *testing.T) {
	for _, deletions := range []uint64{0, 2} {
		r := diagnoseTiered(func(s []*health.ObjectStore, g *health.GroupFacts) {
			s[0].KeepUntil, g.Tiering.Deletions = 1000, deletions
		})
		noted := strings.Contains(fmt.Sprint(r.Notes), "keeps 2 objects of removed messages until 1970-01-01T00:00:01Z")
		if r.Verdict != Healthy || noted != (deletions > 0) || noted != (len(r.Notes) > 0) {
			t.Errorf("with %d deletions, the verdict is %s, and the notes are %q", deletions, r.Verdict, r.Notes)
		}
	}
}

func TestLeftoverObjectsAreNotedWithoutChangingTheVerdict(t *testing.T) {
	if r := diagnoseTiered(func(_ []*health.ObjectStore, g *health.GroupFacts) { g.Tiering.Deletions = 1 }); len(r.Notes) > 0 {
		t.Errorf("a deletion in progress has the notes %q", r.Notes)
	}
	r := diagnoseTiered(func(_ []*health.ObjectStore, g *health.GroupFacts) {
		g.Tiering = health.Tiering{Orphans: 2, FormerCluster: 3, FormerID: "old", Deletions: 1, Error: "locked", ScrubRemaining: 1 << 20, ScrubFailures: 2}
	})
	for _, want := range []string{
		"1.0 MiB left to verify", "found 2 objects missing",
		"2 orphans", "3 objects below a former cluster ID (old)", "1 object left to delete. Its last error was: locked",
	} {
		if r.Verdict != Healthy || !strings.Contains(fmt.Sprint(r.Notes), want) {
			t.Errorf("the verdict is %s, and the notes should have %q: %q", r.Verdict, want, r.Notes)
		}
	}
}

func TestTheRemedyForADiskAlarmFitsWhatHoldsTheSpace(t *testing.T) {
	const many = 9 << 20
	failing := []health.Problem{{Kind: health.StoreFailing, Groups: []uint64{4}}}
	for _, tc := range []struct {
		use      health.DiskUse
		problems []health.Problem
		want     string
	}{
		{health.DiskUse{}, nil, "find what fills it"},
		{health.DiskUse{Queues: 1000}, nil, "find what fills it"},
		{health.DiskUse{Queues: many, Lacking: 2 * many}, nil, "find what fills it"},
		{health.DiskUse{Streams: many, Lacking: 2 * many}, nil, "find what fills it"},
		{health.DiskUse{Tiered: many, Reserved: many, Lacking: 1}, nil, "It needs 9.0 MiB above its disk limit"},
		{health.DiskUse{Queues: many, Streams: 1, Tiered: 1}, failing, "Consume or purge"},
		{health.DiskUse{Queues: 1, Streams: many, Tiered: 1}, failing, "shorter retention also frees space, but discards"},
		{health.DiskUse{Queues: 1, Streams: 1, Tiered: many}, failing, "Resolve the finding object_store_failing"},
		{health.DiskUse{Queues: 1, Streams: 1, Tiered: many}, nil, "local-max-length-bytes"},
	} {
		f := Facts{Blocked: []Client{{Reason: "low on disk"}}, Cluster: Cluster{Health: *health.Assess(&health.Facts{Nodes: []health.NodeFacts{{
			Name: "n1", Contact: health.Responded, Report: &health.Report{DiskAlarm: true, DiskUse: tc.use, ObjectStore: new(health.ObjectStore)},
		}}})}}
		for _, p := range tc.problems {
			p.Node = "n1"
			f.Cluster.Health.Problems = append(f.Cluster.Health.Problems, p)
		}
		var evidence, remedies string
		for _, finding := range Diagnose(&f).Findings {
			evidence, remedies = evidence+strings.Join(finding.Evidence, " "), remedies+finding.Remedy+"\n"
		}
		if !strings.Contains(evidence+remedies, tc.want) || strings.Contains(remedies, "Consume") != (tc.want == "Consume or purge") {
			t.Errorf("with %+v, the remedies are:\n%s", tc.use, remedies)
		}
	}
}
