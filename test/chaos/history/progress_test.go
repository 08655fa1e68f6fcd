package history

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
)

// progressScript describes 60 s on three nodes. A fault hits n3 at 10 s.
type progressScript struct {
	node     int         // whose step is slow
	step     Step        // the slow step
	stalls   map[int]int // the length of the slow step by its start, in seconds
	notReady int         // a node that fails its probes from 20 s on
	untimed  bool
	without  func(Event) bool
}

func (s progressScript) events() []Event {
	events := []Event{{Type: Start, Untimed: s.untimed}}
	for node := 1; node <= 3; node++ {
		events = append(events, Event{Type: TransientBound, Node: node})
		for _, step := range []Step{StepConfirm, StepDelivery, StepDefinition, StepTransient, StepShared} {
			for t := 0; t < 60; t++ {
				e := Event{At: at(float64(t)), Type: Waiting, Client: fmt.Sprint("c", node), Node: node, Step: step}
				events = append(events, e)
				if node == s.node && step == s.step {
					t += s.stalls[t]
				}
				e.At, e.Type = at(float64(t)), Served
				events = append(events, e)
			}
		}
		for t := 0.0; t < 60; t++ {
			e := Event{At: at(t), Since: at(t), Type: Readiness, Node: node, Outcome: OK}
			if node == s.notReady && t >= 20 {
				e.Outcome = Unknown
			}
			events = append(events, e)
		}
	}
	if s.without != nil {
		events = slices.DeleteFunc(events, s.without)
	}
	events = append(events, Event{At: at(60), Type: ProgressCheck, Name: "f", Since: at(10), Due: at(50), Limit: ProgressLimit, Nodes: []int{1, 2}, Count: 3})
	slices.SortStableFunc(events, func(a, b Event) int { return cmp.Compare(a.At, b.At) })
	return append(events, Event{Type: End})
}

func TestProgressCheck(t *testing.T) {
	type script = progressScript
	type stalls = map[int]int
	for _, tt := range []struct {
		name   string
		script script
		want   Kind
	}{
		{"no stall", script{}, ""},
		{"a stall within the limit", script{node: 1, step: StepConfirm, stalls: stalls{10: 10}}, ""},
		{"time before the fault does not count", script{node: 1, step: StepConfirm, stalls: stalls{1: 15}}, ""},
		{"a late confirm", script{node: 1, step: StepConfirm, stalls: stalls{10: 11}}, Stalled},
		{"a late change of definitions", script{node: 2, step: StepDefinition, stalls: stalls{30: 11}}, Stalled},
		{"only the end of the fault ends a stall", script{node: 2, step: StepDelivery, stalls: stalls{45: 16}}, Stalled},
		{"a transient queue has its own limit", script{node: 1, step: StepTransient, stalls: stalls{10: 30}}, ""},
		{"a late response for a transient queue", script{node: 1, step: StepTransient, stalls: stalls{10: 36}}, Stalled},
		{"the faulty node keeps a shared message", script{node: 1, step: StepShared, stalls: stalls{10: 36}}, Stalled},
		{"repeated stalls", script{node: 1, step: StepConfirm, stalls: stalls{20: 5, 30: 5, 40: 5}}, Flapping},
		{"the faulty node stalls and is not ready", script{node: 3, step: StepConfirm, stalls: stalls{10: 99}, notReady: 3}, ""},
		{"the faulty node stalls and stays ready", script{node: 3, step: StepConfirm, stalls: stalls{10: 99}}, WrongReadiness},
		{"a healthy node is not ready", script{notReady: 1}, WrongReadiness},
		{"untimed, a long stall", script{node: 1, step: StepConfirm, stalls: stalls{10: 40}, untimed: true}, ""},
		{"untimed, an endless stall", script{node: 1, step: StepConfirm, stalls: stalls{10: 99}, untimed: true}, Stalled},
		{"a client stopped before the fault", script{without: func(e Event) bool { return e.Client == "c1" && e.At > at(5) }}, Stalled},
		{"a node has no clients", script{without: func(e Event) bool { return e.Client == "c2" }}, Incomplete},
		{"no transient queues", script{without: func(e Event) bool { return e.Type == TransientBound }}, Incomplete},
		{"a node is not probed", script{without: func(e Event) bool { return e.Type == Readiness && e.Node == 3 }}, Incomplete},
	} {
		t.Run(tt.name, func(t *testing.T) {
			found := Check(tt.script.events())
			if (len(found) == 0) != (tt.want == "") || slices.ContainsFunc(found, func(v Violation) bool { return v.Kind != tt.want }) {
				t.Errorf("got %v, want %q", found, tt.want)
			}
		})
	}
}

func TestProgressCheckWithoutNodesFails(t *testing.T) {
	if found := Check([]Event{{Type: ProgressCheck}, {Type: End}}); len(found) != 1 || found[0].Kind != Incomplete {
		t.Errorf("got %v, want %q", found, Incomplete)
	}
}

func TestMeasureProgressCoversOnlyHealthyNodes(t *testing.T) {
	stats := MeasureProgress(progressScript{node: 1, step: StepDelivery, stalls: map[int]int{8: 6}}.events())
	stats.Add(MeasureProgress(progressScript{node: 3, step: StepConfirm, stalls: map[int]int{10: 9}}.events()))
	if got, want := stats["f"], (Waits{Count: 2, Delivery: 4}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
