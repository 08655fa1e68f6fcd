package topology

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/policy"
)

// Released nodes recompute everything after a policy command, so the shortcut must give the same changes and the same state.
func TestChangingOnePolicyEqualsRecomputingAll(t *testing.T) {
	changed := 0
	for seed := range uint64(24) {
		r := rand.New(rand.NewPCG(seed, 1))
		got, reference := New(), New()
		for step := range 1500 {
			if step%500 == 0 {
				at := min(1+seed%level.Known+uint64(step/500), level.Known)
				got.SetLevel(at)
				reference.SetLevel(at)
			}
			c := randomCommand(r)
			if r.IntN(4) == 0 {
				c = SetPolicy{VHost: "/", Operator: r.IntN(4) == 0, Policy: randomPolicy(r)}
			}
			result, _ := got.Apply(c)
			if len(result.Changes) == 0 {
				continue
			}
			want := applyRecomputingAll(t, reference, c)
			if !reflect.DeepEqual(result.Changes, want) {
				t.Fatalf("seed %d, step %d, %+v: the changes are %q, want %q", seed, step, c, formatChanges(result.Changes), formatChanges(want))
			}
			if want[0].Kind == PoliciesChanged {
				changed += len(want) - 1
			}
			for name, v := range got.vhosts {
				if other := reference.vhosts[name]; !reflect.DeepEqual(v.policies.effective, other.policies.effective) {
					t.Fatalf("seed %d, step %d, %+v: the effective policies differ", seed, step, c)
				}
			}
		}
	}
	if changed < 200 {
		t.Errorf("the policies changed only %d objects", changed)
	}
}

func applyRecomputingAll(t *testing.T, top *Topology, c Command) []Change {
	switch c := c.(type) {
	case SetPolicy:
		v := top.vhosts[c.VHost]
		delete(v.policies.rules(c.Operator).byName, c.Policy.Name)
		v.policies.add(c.Operator, &c.Policy)
		return top.policiesChanged(v)
	case ClearPolicy:
		v := top.vhosts[c.VHost]
		delete(v.policies.rules(c.Operator).byName, c.Name)
		return top.policiesChanged(v)
	}
	return must(t, top, c).Changes
}

// A node repeats the commands since its last snapshot when it starts, and no other definition can change meanwhile.
func TestChangingOnePolicyCompilesNoOther(t *testing.T) {
	allocations := func(others int) float64 {
		top, length := New(), int64(0)
		set := func(name string) {
			length++
			must(t, top, SetPolicy{VHost: "/", Policy: policy.Policy{Name: name, Pattern: "^" + name + "$", Definition: map[string]any{"max-length": length}}})
		}
		for i := range others {
			name := fmt.Sprint("q", i)
			set(name)
			must(t, top, DeclareQueue{Queue: Queue{VHost: "/", Name: name, Durable: true, Group: 1}})
		}
		return testing.AllocsPerRun(5, func() { set("q0") })
	}
	if few, many := allocations(10), allocations(100); many > 2*few {
		t.Errorf("%v allocations beside 10 policies, and %v beside 100", few, many)
	}
}
