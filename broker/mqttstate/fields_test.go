package mqttstate

import (
	"math/rand/v2"
	"testing"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/internal/statefields"
)

func TestSnapshotCarriesEveryField(t *testing.T) {
	w, rng, s := statefields.NewWalker(t, statefields.Snapshot), rand.New(rand.NewPCG(1, 0)), New()
	for step := range 1000 {
		if s.Apply(randomBatch(rng, s, step), anyVHost); step%10 == 0 {
			w.RequireEqual(restored(t, s), s)
		}
	}

	m := newMachine(t) // sets the fields that random commands do not
	if err := m.applyAt(level.Fourth, MoveRetained{Group: 1}); err != nil {
		t.Fatal(err)
	}
	m.DeleteVHost("other")
	m.insert(statefields.Filled[*Session]())
	m.addWill(statefields.Filled[*PendingWill]())
	m.addForward(Forward{Serial: m.serial + 1, Action: 1, VHost: "/", Message: statefields.Filled[*Retained]()})
	w.RequireEqual(restored(t, m.State), m.State)
	w.RequireCoverage()
}
