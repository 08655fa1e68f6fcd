package ctl

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/warrenmq/warren/cmd/control"
)

// Gossip and the listener list can still show a node that was just killed. All sections of the output must report the node as down.
func TestClusterStatusDoesNotContradictItself(t *testing.T) {
	at := func(name string) []listener { return []listener{{Node: name, Protocol: "amqp", Port: 5672}} }
	s := clusterStatus{
		overview: overview{Listeners: append(at("here"), at("killed")...)},
		nodes:    []nodeJSON{{Name: "here", Running: true, Listeners: at("here")}, {Name: "killed"}},
		control:  &control.Status{Nodes: []control.Member{{ID: "1", Name: "here", Alive: true}, {ID: "2", Name: "killed", Alive: true}}},
	}
	s.reconcileLiveness()
	text := s.text()
	for section, want := range map[string]bool{"Running Nodes": false, "Disk Nodes": true, "Listeners": false} {
		_, rest, _ := strings.Cut(text, section+"\n\n")
		lines, _, _ := strings.Cut(rest, "\n\n")
		if strings.Contains(lines, "killed") != want || !strings.Contains(lines, "here") {
			t.Errorf("%s: %s", section, lines)
		}
	}
	b, err := json.Marshal(s.document())
	if err != nil || strings.Count(string(b), `"alive":true`) != 1 || strings.Count(string(b), `"alive":false`) != 1 {
		t.Errorf("%s, %v", b, err)
	}
}

func TestClusterStatusShowsPlaceholdersForMissingLeaderAndReplica(t *testing.T) {
	var b strings.Builder
	writeReplication(&b, &control.Status{
		ID: "1", Nodes: []control.Member{{ID: "1", Name: "here"}, {ID: "2", Name: "there"}},
		Groups: []control.Group{{ID: 7, Preferred: "1", Replicas: []string{"1"}, Applied: 9}, {ID: 8, Leader: "2", Preferred: "2", Replicas: []string{"2"}}},
	}, "")
	text := strings.Join(strings.Fields(b.String()), " ")
	for _, want := range []string{"Meta group leader: (none)", "7 (none) here here 9", "8 there there there -"} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is not in\n%s", want, &b)
		}
	}
}

func TestClusterStatusAbbreviatesLongGroupLists(t *testing.T) {
	text := (&failureTolerance{LimitingGroups: make([]uint64, 20), UnavailableGroups: []uint64{3, 4}}).text()
	if !strings.Contains(text, "0 0] and 8 more\n") || !strings.Contains(text, "majority: [3 4]\n") {
		t.Error(text)
	}
}

func TestClusterStatusShowsClockSkew(t *testing.T) {
	var s clusterStatus
	if text := s.text(); strings.Contains(text, "Clock") {
		t.Errorf("an unknown skew is shown:\n%s", text)
	}
	s.clocks = nodeClocks{"n1": {Skew: 1500}, "n2": {Offset: -1500, Skew: 1499}}
	if text := s.text(); !strings.Contains(text, "Clock skew between nodes: 1.5s (offsets from the cluster time: n1 0s, n2 -1.5s)") {
		t.Errorf("the skew is missing:\n%s", text)
	}
}

func TestClusterStatusShowsBrokenLinksAndWhoseViewItIs(t *testing.T) {
	s := clusterStatus{brokenLinks: []string{"Node n3 cannot connect to n1"}, tolerance: &failureTolerance{Metadata: -1}}
	s.Node = "n3"
	for _, want := range []string{"Network Partitions\n\nNode n3 cannot connect to n1\n", "only the view of n3"} {
		if got := s.text(); !strings.Contains(got, want) {
			t.Errorf("the status lacks %q:\n%s", want, got)
		}
	}
}
