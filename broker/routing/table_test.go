package routing

import (
	"fmt"
	"testing"

	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
)

// Publishers of all virtual hosts wait while the table applies changes.
func TestLargeChangesLockTheTableForFewSteps(t *testing.T) {
	for _, c := range []topology.Command{
		topology.DeleteVHost{Name: "/"},
		topology.DeleteExchange{VHost: "/", Name: "x"},
		topology.SetPolicy{VHost: "/", Policy: policy.Policy{Name: "p", Pattern: ".*", Definition: map[string]any{"max-length": int64(1)}}},
	} {
		f := newFixture(t)
		f.exchange("x", topology.Topic, nil)
		for i := range 100 {
			f.queue(fmt.Sprint("q", i))
			f.bind("x", fmt.Sprint("q", i), fmt.Sprint("k.", i), nil)
		}
		changes := f.apply(c).Changes
		if needed := neededChanges(changes); len(changes) < 100 || len(needed) != 1 {
			t.Errorf("%T: the table applies %d of %d changes, want 1", c, len(needed), len(changes))
		}
	}
}

// Loading a snapshot would otherwise cost the bindings of an exchange times the exchanges upstream of it.
func TestManyChangesVisitUpstreamExchangesOnce(t *testing.T) {
	visits := func(bindings int) uint64 {
		f := newFixture(t)
		f.exchange("a", topology.Direct, nil)
		f.exchange("b", topology.Direct, nil)
		f.link("a", "b", "")
		f.queue("q")
		for i := range bindings {
			f.bind("b", "q", fmt.Sprint(i), nil)
		}
		f.table.Apply(f.top.Contents())
		return f.table.vhosts["/"].exchanges["a"].generation.Load()
	}
	if few, many := visits(10), visits(100); many != few {
		t.Errorf("the upstream exchange was invalidated %d times for 10 bindings, and %d times for 100", few, many)
	}
}
