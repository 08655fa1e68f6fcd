package topology

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/warrenmq/warren/broker/level"
)

func randomTopology(seed uint64) *Topology {
	r, t := rand.New(rand.NewPCG(seed, 0)), New()
	for range 300 {
		_, _ = t.Apply(randomCommand(r)) // many random commands are refused
	}
	return t
}

func TestClosedTopologyKeepsAutoDeleteExchanges(t *testing.T) {
	top := New()
	top.SetClosed(errors.New("closed"))
	for _, c := range []Command{
		DeclareExchange{Exchange: Exchange{VHost: "/", Name: "x", Type: Fanout, AutoDelete: true}},
		DeclareQueue{Queue: Queue{VHost: "/", Name: "q", Exclusive: true, Owner: "c"}},
		Bind{Binding: Binding{VHost: "/", Source: "x", Destination: "q"}, Connection: "c"},
		DeleteOwned{Owner: "c"},
	} {
		if _, err := top.Apply(c); err != nil {
			t.Fatal(err)
		}
	}
	if top.Exchange("/", "x") == nil || top.Queue("/", "q") != nil {
		t.Fatal("only the queue must be deleted")
	}
}

func TestInvalidMirrorStepsChangeNothing(t *testing.T) {
	top := New()
	if _, err := top.ApplyMirror(encodeStep(putQueue{Queue{ID: 1, VHost: "/", Name: "q", Group: 1}})); err != nil {
		t.Fatal(err)
	}
	history := Exchange{VHost: "/", Name: "h", Type: RecentHistory, HistoryQueue: 3}
	if _, err := top.ApplyMirror(encodeStep(putExchange{history, 1})); err != nil {
		t.Fatal(err)
	}
	before := top.AppendSnapshot(nil)
	for _, s := range []mirrorStep{
		putVHost{},
		putQueue{Queue{ID: 1, VHost: "/", Name: "other", Group: 1}},
		putQueue{Queue{ID: 2, VHost: "/", Name: "q", Group: 1}},
		putQueue{Queue{ID: 2, VHost: "/", Name: "transient"}},
		putQueue{Queue{ID: 2, VHost: "/", Name: "hidden", Group: 1, Delays: "x"}},
		putQueue{Queue{ID: maxCounter + 1, VHost: "/", Name: "last", Group: 1}},
		putQueue{Queue{ID: 2, VHost: "/", Name: "bad", Group: 1, Arguments: Arguments{"x-max-length": "long"}}},
		putExchange{Exchange{VHost: "/", Name: "x", Type: RecentHistory, HistoryQueue: 1}, 1},
		putExchange{Exchange{VHost: "/", Name: "x", Type: "unknown"}, 0},
		dropExchange{"/", ""},
		putBinding{Binding{VHost: "/", Source: "amq.topic", Destination: "missing"}},
		putParameter{parameter: Parameter{VHost: "missing", Component: "c", Name: "n"}},
		setAside{1, "q"},
		setAside{3, "hidden"},
		renameExchange{Exchange{VHost: "/", Name: "x", Type: RecentHistory, HistoryQueue: 1}},
		renameExchange{Exchange{VHost: "/", Name: "x", Type: Fanout, HistoryQueue: 3}},
		renameExchange{Exchange{VHost: "missing", Name: "x", Type: RecentHistory, HistoryQueue: 3}},
		renameExchange{Exchange{VHost: "/", Name: "amq.topic", Type: RecentHistory, HistoryQueue: 3}},
	} {
		if changes, err := top.ApplyMirror(encodeStep(s)); err == nil || changes != nil || !bytes.Equal(top.AppendSnapshot(nil), before) {
			t.Errorf("%+v: changes %v, error %v", s, changes, err)
		}
	}
	top.SetLevel(level.Fourth)
	if _, err := top.ApplyMirror(encodeStep(dropQueue{1})); err == nil {
		t.Error("a step was applied at level 4")
	}
}

func FuzzApplyMirror(f *testing.F) {
	for seed := range uint64(20) {
		counters, objects, _ := randomTopology(seed).PrepareExport()()
		primary, err := RestoreTopology(append(counters, objects...))
		if err != nil {
			f.Fatal(err)
		}
		batches, _, err := PlanMirror(randomTopology(0), primary, MirrorOptions{
			Shift: 1000, Remove: seed%2 == 0, Place: func(*Queue) (uint64, error) { return 1, nil }})
		if err != nil {
			f.Fatal(err)
		}
		f.Add(batches[0].Steps)
	}
	start := randomTopology(0).AppendSnapshot(nil)
	f.Fuzz(func(t *testing.T, steps []byte) {
		top, err := RestoreTopology(start)
		if err != nil {
			t.Fatal(err)
		}
		_, refused := top.ApplyMirror(steps)
		checkCounts(t, top)
		snapshot := top.AppendSnapshot(nil)
		if restored, err := RestoreTopology(snapshot); err != nil || !bytes.Equal(restored.AppendSnapshot(nil), snapshot) {
			t.Fatalf("the snapshot does not restore: %v; the steps returned %v", err, refused)
		}
	})
}
