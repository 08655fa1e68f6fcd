package topology

import (
	"testing"

	"github.com/warrenmq/warren/internal/statefields"
)

func TestSnapshotCarriesEveryField(t *testing.T) {
	w := statefields.NewWalker(t, statefields.Snapshot)
	states := []*Topology{rareDefinitions(t)}
	for seed := range uint64(20) {
		states = append(states, randomTopology(seed))
	}
	for _, top := range states {
		restored, err := RestoreTopology(top.AppendSnapshot(nil))
		if err != nil {
			t.Fatal(err)
		}
		w.RequireEqual(restored, top)
	}
	w.RequireCoverage()
}

// rareDefinitions sets the fields that random commands do not.
func rareDefinitions(t *testing.T) *Topology {
	top := New()
	for _, c := range []Command{
		UpdateVHost{VHost{Name: "/", Tags: []string{"t"}}},
		DeclareQueue{Queue: Queue{VHost: "/", Name: "q", Durable: true, Group: 1, User: "u"}},
		PauseQueue{VHost: "/", Name: "q", Paused: true},
		DeclareQueue{Queue: Queue{VHost: "/", Name: "r", Durable: true, Group: 1}},
		BeginMove{ID: 1, From: 1, To: 1, Pinned: true}, BeginMove{ID: 1, From: 1, To: 2, Pinned: true, Reason: "why"},
		ReportMove{ID: 1, Number: 1, Copied: 1, Total: 2},
		BeginMove{ID: 2, From: 1, To: 2},
		EndMove{ID: 2, Number: 1, Group: 2},
		BeginMove{ID: 2, From: 2, To: 1},
		EndMove{ID: 2, Number: 2, Group: 2},
		SetPausedParameter{Parameter{VHost: "/", Component: ShovelComponent, Name: "s", Value: "v"}},
	} {
		if _, err := top.Apply(c); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := top.ApplyMirror(encodeStep(setAside{1, "aside"})); err != nil {
		t.Fatal(err)
	}
	resized := *top.QueueByID(2)
	resized.Replicas = 5
	if _, err := top.ApplyMirror(encodeStep(putQueue{resized})); err != nil {
		t.Fatal(err)
	}
	skipBy(top, 10)
	if _, err := top.Apply(RecoverQueue{Queue{ID: 5, VHost: "/", Name: "recovered", Group: 1}}); err != nil {
		t.Fatal(err)
	}
	return top
}
