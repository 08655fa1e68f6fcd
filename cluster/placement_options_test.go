package cluster

import (
	"fmt"
	"testing"

	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/edge"
)

func TestPlacingAQueueCompilesNoPolicy(t *testing.T) {
	allocations := func(others int) float64 {
		top := topology.New()
		set := func(name string, definition map[string]any) {
			if _, err := top.Apply(topology.SetPolicy{VHost: "/", Policy: policy.Policy{Name: name, Pattern: "^" + name, Definition: definition}}); err != nil {
				t.Fatal(err)
			}
		}
		set("q", map[string]any{"queue-leader-locator": "balanced"})
		for i := range others {
			set(fmt.Sprint("other-", i), map[string]any{"max-length": 1})
		}
		d := NewDefinitions(DefinitionsConfig{Meta: definedHere{top}, Edge: edge.New(edge.Config{}), GroupSize: 3, Locator: "client-local"})
		return testing.AllocsPerRun(10, func() {
			if locator, _, _ := d.placementOptions(&topology.Queue{VHost: "/", Name: "q", Durable: true}); locator != "balanced" {
				t.Errorf("the locator is %q, want the policy's", locator)
			}
		})
	}
	if few, many := allocations(10), allocations(100); many > 2*few {
		t.Errorf("%v allocations beside 10 policies, and %v beside 100", few, many)
	}
}
