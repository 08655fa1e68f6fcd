package doctor

import (
	"fmt"
	"strings"
	"testing"

	"github.com/warrenmq/warren/internal/health"
)

func TestFindingsAboutLogEntries(t *testing.T) {
	entry := health.UnavailableFile{VHost: "v", Stream: "orders", LogEntry: 7, Messages: 2, Condition: health.FileUnreadable}
	replicas := []health.ReplicaFacts{{Node: "n1", Reported: true, Voter: true}}
	c := health.Assess(&health.Facts{
		Nodes:  []health.NodeFacts{{Name: "n1", Contact: health.Responded, Report: &health.Report{CertificatesChecked: true}}},
		Meta:   health.GroupFacts{Replicas: replicas},
		Groups: []health.GroupFacts{{ID: 1, Leader: "n1", Size: 1, Replicas: replicas, Unavailable: []health.UnavailableFile{entry}}},
	})
	found := Diagnose(&Facts{Cluster: Cluster{Health: *c}}).Findings
	if len(found) != 1 || found[0].Kind != health.EntriesUnavailable || found[0].Severity != Critical || found[0].Queue != "orders" ||
		!strings.Contains(fmt.Sprint(found), "2 messages in log entry 7: a node cannot read") || c.Groups[0].Status != health.GroupDamaged {
		t.Fatalf("the group is %s, and the findings are %+v", c.Groups[0].Status, found)
	}
	c.HideStreams([]string{"other"})
	if text := fmt.Sprint(Diagnose(&Facts{Cluster: Cluster{Health: *c}}).Findings, c.Reasons()); strings.Contains(text, "orders") {
		t.Errorf("a user of another virtual host sees %s", text)
	}
}

func TestFindingsAboutStreamFiles(t *testing.T) {
	cut := health.UnavailableFile{VHost: "v", Stream: "orders", File: "cut.stream", Condition: health.FileCorrupt, GiveUpAt: 1000}
	cut.Add(4, 4, 1)
	cut.Add(10, 19, 10)
	gone := health.UnavailableFile{VHost: "v", Stream: "orders", File: "gone.stream", Condition: health.FileAbsent, WaitingFor: []string{"n2"}}
	gone.Add(20, 29, 10)
	replicas := []health.ReplicaFacts{{Node: "n1", Reported: true, Voter: true}}
	c := health.Assess(&health.Facts{
		Nodes:  []health.NodeFacts{{Name: "n1", Contact: health.Responded, Report: &health.Report{SetAsideFiles: 2, SetAsideBytes: 3 << 20}}},
		Meta:   health.GroupFacts{Replicas: replicas},
		Groups: []health.GroupFacts{{ID: 1, Leader: "n1", Size: 1, Replicas: replicas, Unavailable: []health.UnavailableFile{cut, gone}}},
	})
	found := Diagnose(&Facts{Cluster: Cluster{Health: *c}}).Findings
	if len(found) != 2 || found[0].Severity != Critical || found[0].Queue != "orders" || c.Groups[0].Status != health.GroupDamaged {
		t.Fatalf("the group is %s, and the findings are %+v", c.Groups[0].Status, found)
	}
	for _, want := range []string{
		"11 messages at offsets 4, 10-19 in cut.stream", "gives them up at 1970-01-01T00:00:01Z", "offsets 20-29 in gone.stream", "Start n2",
		"give_up_stream_messages", "2 corrupt or unknown files of 3.0 MiB", "log/streams/*.orphan",
	} {
		if !strings.Contains(fmt.Sprint(found), want) {
			t.Errorf("the findings lack %q: %+v", want, found)
		}
	}
	c.HideStreams([]string{"other"})
	found = Diagnose(&Facts{Cluster: Cluster{Health: *c}}).Findings
	if text := fmt.Sprint(found, c.Reasons()); len(found) != 2 || strings.Contains(text, "orders") {
		t.Errorf("a user of another virtual host sees %s", text)
	}
}
