package topology

import (
	"cmp"
	"errors"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/queue"
)

// inheritModel matches each policy alone.
type inheritModel map[*policy.Policy]policy.Set

// addedUp returns the effective definition. It also returns the number of policies that apply.
func (compiled inheritModel) addedUp(stored []*policy.Policy, kind policy.Kind, name string) (definition map[string]any, count int) {
	slices.SortStableFunc(stored, func(a, b *policy.Policy) int { return cmp.Compare(b.Priority, a.Priority) })
	for _, p := range stored {
		if _, known := compiled[p]; !known {
			compiled[p] = policy.NewSet([]*policy.Policy{p})
		}
		if compiled[p].Match(kind, name) == nil {
			continue
		}
		lower := maps.Clone(p.Definition)
		maps.Copy(lower, definition)
		if definition, count = lower, count+1; p.Definition["inherit"] != true {
			break
		}
	}
	return definition, count
}

func TestInheritedKeysReachQueuesAndExchangesAndSurviveSnapshots(t *testing.T) {
	chains, model := 0, inheritModel{}
	for seed := range uint64(5) {
		r, top := rand.New(rand.NewPCG(seed, 7)), New()
		must(t, top, DeclareExchange{Exchange: Exchange{VHost: "/", Name: "qa", Type: Direct}})
		reported := make(map[queue.ID]queue.Settings)
		for step := range 500 {
			c := []Command{randomPolicyCommand(r), randomPolicyCommand(r), randomQueueCommand(r)}[r.IntN(3)]
			if set, ok := c.(SetPolicy); ok && r.IntN(2) == 0 { // makes long chains likely
				set.Policy.Pattern, set.Policy.ApplyTo = "q", policy.All
				c = set
			}
			result, _ := top.Apply(c)
			for _, change := range result.Changes {
				if change.Kind == QueueAdded || change.Kind == QueueChanged {
					reported[change.Queue.ID] = top.Settings(change.Queue)
				}
			}
			if r.IntN(20) == 0 {
				var err error
				if top, err = RestoreTopology(top.AppendSnapshot(nil)); err != nil {
					t.Fatal(err)
				}
			}
			for _, q := range top.Queues("/") {
				user, count := model.addedUp(top.Policies("/", false), q.kind(), q.Name)
				operator, _ := model.addedUp(top.Policies("/", true), q.kind(), q.Name)
				want := q.settings(level.Known, effectivePolicies{&policy.Policy{Definition: user}, &policy.Policy{Definition: operator}})
				if top.Settings(q) != want || reported[q.ID] != want {
					t.Fatalf("seed %d, step %d, %+v: %s has %+v and was reported with %+v, want %+v", seed, step, c, q.Name, top.Settings(q), reported[q.ID], want)
				}
				if count > 2 {
					chains++
				}
			}
			user, _ := model.addedUp(top.Policies("/", false), policy.Exchange, "qa")
			if want, _ := user["alternate-exchange"].(string); top.Exchange("/", "qa").alternate != want {
				t.Fatalf("seed %d, step %d, %+v: the alternate exchange is not %q", seed, step, c, want)
			}
		}
	}
	if chains < 100 {
		t.Errorf("only %d queues had three policies", chains)
	}
}

func inheritingPolicy() Command {
	return SetPolicy{VHost: "/", Policy: policy.Policy{Name: "top", Priority: 1, Definition: map[string]any{"inherit": true, "max-unacked": int64(1)}}}
}

func TestQueuesShareAMergedPolicy(t *testing.T) {
	top := withQueues(t, 100, false)
	must(t, top, lengthPolicy(".*", 1))
	must(t, top, inheritingPolicy())
	must(t, top, DeclareQueue{Queue: Queue{VHost: "/", Name: "later", Durable: true, Group: 1}})
	restored, err := RestoreTopology(top.AppendSnapshot(nil))
	if err != nil {
		t.Fatal(err)
	}
	for _, top := range []*Topology{top, restored} {
		distinct := make(map[*policy.Policy]int)
		for _, p := range top.EachQueuePolicy("/") {
			distinct[p]++
		}
		if counts := slices.Collect(maps.Values(distinct)); !reflect.DeepEqual(counts, []int{101}) {
			t.Errorf("the queues have %d copies of their policy", len(counts))
		}
	}
}

func TestInheritIsRefusedBelowLevel7(t *testing.T) {
	top := New()
	top.SetLevel(level.Sixth)
	if _, err := top.Apply(inheritingPolicy()); !errors.Is(err, ErrPreconditionFailed) || top.Policy("/", false, "top") != nil {
		t.Errorf("level 6 returned %v", err)
	}
	top.SetLevel(level.Seventh)
	must(t, top, inheritingPolicy())
}
