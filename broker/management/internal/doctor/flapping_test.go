package doctor

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/internal/health"
)

func TestNotesBlameTheNodeThatFlaps(t *testing.T) {
	for name, c := range map[string]struct {
		seen map[string]int // "ab" has the outages of b that a has seen
		want []string
	}{
		"two outages":               {map[string]int{"ac": 2, "bc": 2}, nil},
		"all peers agree":           {map[string]int{"ac": 3, "bc": 4}, []string{"Node c is flapping: a, b saw 4 unplanned outages."}},
		"a peer has restarted":      {map[string]int{"bc": 3}, []string{"Node c is flapping: b saw 3"}},
		"it blames its peers":       {map[string]int{"ac": 3, "bc": 3, "ca": 9, "cb": 9}, []string{"Node c is"}},
		"two nodes flap":            {map[string]int{"ab": 3, "cb": 3, "ac": 3, "bc": 3}, []string{"Node b is", "Node c is"}},
		"only one path is hit":      {map[string]int{"ac": 3, "ca": 3}, []string{"The connection between a and c is flapping"}},
		"the node has been removed": {map[string]int{"ad": 3}, nil},
	} {
		var facts health.Facts
		for _, node := range []string{"a", "b", "c"} {
			r := &health.Report{CertificatesChecked: true, Outages: map[string]int{}}
			for pair, n := range c.seen {
				if pair[:1] == node {
					r.Outages[pair[1:]] = n
				}
			}
			facts.Nodes = append(facts.Nodes, health.NodeFacts{Name: node, Contact: health.Responded, Report: r})
			facts.Meta.Replicas = append(facts.Meta.Replicas, health.ReplicaFacts{Node: node, Reported: true, Voter: true})
		}
		r := Diagnose(&Facts{Cluster: Cluster{Health: *health.Assess(&facts)}})
		if len(r.Findings) > 0 || len(r.Notes) != len(c.want) {
			t.Errorf("%s: the findings are %+v, and the notes %q", name, r.Findings, r.Notes)
			continue
		}
		for i, want := range c.want {
			if !strings.HasPrefix(r.Notes[i], want) || !strings.HasSuffix(r.Notes[i], "ends after 10 minutes without an outage.") {
				t.Errorf("%s: the note is %q, want %q", name, r.Notes[i], want)
			}
		}
	}
}
