package history

import (
	"slices"
	"testing"
)

func TestVerdicts(t *testing.T) {
	type events = []Event
	verdict := func(since, t float64, name string) Event {
		return Event{Since: at(since), At: at(t), Type: Verdict, Node: 1, Name: name}
	}
	node2 := func(t float64, kind Type) Event { return Event{At: at(t), Type: kind, Node: 2} }
	probe := events{declare("p", Rules{Probe: true}), publish(1, 1), confirm(1, 1), verdict(2, 2, Healthy)}
	steady := Event{Type: Publisher, Client: "p", Node: 1}
	afterKill := Event{At: at(70), Since: at(10), Type: Checkpoint, Nodes: []int{2}, Name: ToleranceTest}
	reader := Event{Type: RetainedReader, Client: "p", Node: 3}
	withFullDisk := afterKill
	withFullDisk.Nodes, withFullDisk.Node = []int{3, 2}, 3
	for _, tc := range []struct {
		name   string
		events events
		wrong  bool
	}{
		{"healthy with a drained node", events{node2(1, Unavailable), verdict(2, 3, Healthy), verdict(4, 5, Healthy)}, true},
		{"healthy with a paused node", events{node2(1, Paused), verdict(2, 3, Healthy)}, true},
		{"findings with a drained node", events{node2(1, Unavailable), verdict(2, 3, "findings")}, false},
		{"requested before the outage", events{node2(1, Unavailable), verdict(0.5, 3, Healthy)}, false},
		{"finished after the outage", events{node2(1, Unavailable), node2(2.5, Returning), verdict(2, 3, Healthy)}, false},
		{"healthy while a probe is stuck", append(probe, verdict(8, 8, Healthy), verdict(9, 9, Healthy)), true},
		{"the same on a slow machine", slices.Concat(events{{Type: Start, Untimed: true}}, probe, events{verdict(8, 8, Healthy)}), false},
		{"the probe makes progress", slices.Concat(probe, events{publish(5, 2), confirm(5, 2), verdict(8, 8, Healthy)}), false},
		{"the stall was reported", slices.Concat(probe, events{verdict(5, 5, "unknown"), verdict(8, 8, Healthy)}), false},
		{"a tolerated kill stops a publisher", events{steady, afterKill}, true},
		{"a tolerated kill stops nothing", events{steady, publish(11, 1), confirm(11, 1), afterKill}, false},
		{"a full disk blocks the publisher of its reader", events{steady, reader, withFullDisk}, false},
		{"a full disk blocks no other publisher", events{steady, withFullDisk}, true},
		{"a reader excuses nothing without a full disk", events{steady, reader, afterKill}, true},
		{"never healthy again", events{{At: at(9), Type: HealthOverdue}}, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			found := Check(slices.Concat(tc.events, events{{At: at(100), Type: End}}))
			if tc.wrong && (len(found) != 1 || found[0].Kind != WrongVerdict) || !tc.wrong && len(found) > 0 {
				t.Errorf("got %v; want a wrong verdict: %t", found, tc.wrong)
			}
		})
	}
}
