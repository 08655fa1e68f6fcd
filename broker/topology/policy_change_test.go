package topology

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/policy"
)

// Released nodes recompute everything after a policy command, so the shortcuts must give the same changes and the same state. That includes
// commands that were prepared, even if other commands come between.
func TestChangingOnePolicyEqualsRecomputingAll(t *testing.T) {
	changed, outdated := 0, 0
	for seed := range uint64(24) {
		r := rand.New(rand.NewPCG(seed, 1))
		got, reference := New(), New()
		next := randomPolicyCommand(r)
		for step := range 1500 {
			if step%500 == 0 {
				at := min(1+seed%level.Known+uint64(step/500), level.Known)
				got.SetLevel(at)
				reference.SetLevel(at)
			}
			if r.IntN(3) == 0 && got.prepared == nil {
				got.Prepare(EncodeCommand(next))
			}
			var c Command
			switch r.IntN(6) {
			case 0:
				c, next = next, randomPolicyCommand(r)
				if got.prepared != nil && len(got.prepared.outdated) > 0 {
					outdated++
				}
			case 1, 2:
				c = randomQueueCommand(r)
			default:
				c = randomCommand(r)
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
				if other := reference.vhosts[name]; !maps.EqualFunc(v.policies.effective, other.policies.effective, sameEffective) {
					t.Fatalf("seed %d, step %d, %+v: the effective policies differ", seed, step, c)
				}
			}
		}
	}
	if changed < 2000 || outdated < 200 {
		t.Errorf("the policies changed only %d objects, and queues changed after only %d calls of Prepare", changed, outdated)
	}
}

func sameEffective(a, b effectivePolicies) bool { return reflect.DeepEqual(a, b) }

func randomPolicyCommand(r *rand.Rand) Command {
	p, operator := randomPolicy(r), r.IntN(4) == 0
	p.Name += []string{"", "2"}[r.IntN(2)]
	if r.IntN(5) == 0 {
		return ClearPolicy{VHost: "/", Operator: operator, Name: p.Name}
	}
	if r.IntN(2) == 0 {
		p.Pattern = []string{"^q", "^q1", "^q12?$", "^q2", "^a", "^q1|2"}[r.IntN(6)]
	}
	return SetPolicy{VHost: "/", Operator: operator, Policy: p}
}

// randomQueueCommand uses arguments that compete with the keys of randomPolicy.
func randomQueueCommand(r *rand.Rand) Command {
	q := Queue{VHost: "/", Name: fmt.Sprint("q", r.IntN(25)), Durable: true, Group: 1}
	q.Arguments = []Arguments{nil, {"x-max-length": int64(1)}, {"x-max-length": int64(2)}, {queueType: quorum}, {"x-message-ttl": int64(0)}}[r.IntN(5)]
	return []Command{DeclareQueue{Queue: q}, DeclareQueue{Queue: q}, ReviseQueue{q}, DeleteQueue{VHost: "/", Name: q.Name}}[r.IntN(4)]
}

func applyRecomputingAll(t *testing.T, top *Topology, c Command) []Change {
	var v *vhost
	switch c := c.(type) {
	case SetPolicy:
		v = top.vhosts[c.VHost]
		delete(v.policies.rules(c.Operator).byName, c.Policy.Name)
		v.policies.add(c.Operator, &c.Policy)
	case ClearPolicy:
		v = top.vhosts[c.VHost]
		delete(v.policies.rules(c.Operator).byName, c.Name)
	default:
		return must(t, top, c).Changes
	}
	v.policies.rank(top.level)
	changes := []Change{{Kind: PoliciesChanged, VHost: v.name}}
	for _, q := range top.Queues(v.name) {
		before := top.Settings(q)
		if v.policies.effective.store(q, v.policies.ofQueue(q)); top.Settings(q) != before {
			changes = append(changes, Change{Kind: QueueChanged, VHost: v.name, Queue: q})
		}
	}
	return top.rematchExchanges(v, func(*Exchange) bool { return true }, changes)
}

// withQueues returns definitions with the queues tenant0.q0 to tenantN.q9. If distinct is set, no two queues have the same arguments.
func withQueues(t testing.TB, count int, distinct bool) *Topology {
	top := New()
	for i := range count {
		q := Queue{VHost: "/", Name: fmt.Sprintf("tenant%d.q%d", i/10, i%10), Durable: true, Group: 1, Arguments: Arguments{queueType: quorum}}
		if distinct {
			q.Arguments["x-message-ttl"] = int64(i)
		}
		if _, err := top.Apply(DeclareQueue{Queue: q}); err != nil {
			t.Fatal(err)
		}
	}
	return top
}

func lengthPolicy(pattern string, length int) Command {
	return SetPolicy{VHost: "/", Policy: policy.Policy{Name: "p", Pattern: pattern, Definition: map[string]any{"max-length": int64(length)}}}
}

func TestWorkOfAPolicyChange(t *testing.T) {
	const few, many = 100, 1000
	for _, c := range []struct {
		name, pattern     string
		distinct, prepare bool
		perQueue          uint64
	}{
		{name: "a pattern with a prefix visits no other queue", pattern: `^tenant1\.`},
		{name: "queues with equal arguments are resolved once", pattern: ".*", perQueue: 2},
		{name: "a small prepared change only stores its result", pattern: ".*", distinct: true, prepare: true, perQueue: 1},
	} {
		work := func(queues int) uint64 {
			top, set := withQueues(t, queues, c.distinct), lengthPolicy(c.pattern, 1)
			if c.prepare && !top.Prepare(EncodeCommand(set)) {
				t.Fatalf("%s: nothing was prepared", c.name)
			}
			before := top.Work()
			must(t, top, set)
			return top.Work() - before
		}
		if got := work(many) - work(few); got != c.perQueue*(many-few) {
			t.Errorf("%s: %d more queues add %d units of work, want %d each", c.name, many-few, got, c.perQueue)
		}
	}
}

func TestPreparedChangeSurvivesManyNewQueues(t *testing.T) {
	for _, added := range []int{maxOutdated, maxOutdated + 1} {
		top, set := withQueues(t, 10, false), lengthPolicy(".*", 1)
		top.Prepare(EncodeCommand(set))
		for i := range added {
			must(t, top, DeclareQueue{Queue: Queue{VHost: "/", Name: fmt.Sprint("new", i), Durable: true, Group: 1}})
		}
		if got := len(must(t, top, set).Changes); got != 1+10+added {
			t.Errorf("%d changes with %d new queues, want %d", got, added, 1+10+added)
		}
	}
}

// BenchmarkPolicyForAllQueues also reports the time of Apply alone, during which a node's readers wait.
func BenchmarkPolicyForAllQueues(b *testing.B) {
	for _, queues := range []int{10_000, 100_000} {
		for _, distinct := range []bool{false, true} {
			b.Run(fmt.Sprintf("queues=%d/distinct=%v", queues, distinct), func(b *testing.B) {
				top := withQueues(b, queues, distinct)
				var locked time.Duration
				for length := 0; b.Loop(); length++ {
					set := lengthPolicy(".*", length)
					top.Prepare(EncodeCommand(set))
					began := time.Now()
					if _, err := top.Apply(set); err != nil {
						b.Fatal(err)
					}
					locked += time.Since(began)
				}
				b.ReportMetric(locked.Seconds()*1000/float64(b.N), "locked-ms/op")
			})
		}
	}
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
