package topology

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/policy"
)

func nonDurable(name string, args Arguments) DeclareExchange {
	return DeclareExchange{Exchange: Exchange{VHost: "/", Name: name, Type: Fanout, Arguments: args}}
}

func nonDurableNames(top *Topology, vhost string) (names []string) {
	for _, x := range top.Exchanges(vhost) {
		if !x.Durable {
			names = append(names, x.Name)
		}
	}
	return names
}

func TestARestartKeepsTheExchangesThatLeadToASurvivingQueue(t *testing.T) {
	x, y, z, toQueue := nonDurable("x", nil), nonDurable("y", nil), nonDurable("z", nil), bindQueue("x", "q", "", nil)
	alternate := func(name string) Arguments { return Arguments{"alternate-exchange": name} }
	byPolicy := func(pattern, key, value string) SetPolicy {
		return SetPolicy{VHost: "/", Policy: policy.Policy{Name: "p", Pattern: pattern, ApplyTo: policy.All, Definition: map[string]any{key: value}}}
	}
	withQueue := func(kind string, args Arguments) DeclareExchange {
		return DeclareExchange{Exchange: Exchange{VHost: "/", Name: "x", Type: kind, Arguments: args}, Group: 1}
	}
	for _, tt := range []struct {
		name  string
		setup []Command // the durable queue q exists
		kept  []string
	}{
		{"no binding", []Command{x}, nil},
		{"a durable queue", []Command{x, y, toQueue}, []string{"x"}},
		{"a stream", []Command{x, durable("s", Arguments{"x-queue-type": "stream"}), bindQueue("x", "s", "", nil)}, []string{"x"}},
		{"a replicated non-durable queue",
			[]Command{x, DeclareQueue{Queue: Queue{VHost: "/", Name: "r", AutoDelete: true, Group: 1}}, bindQueue("x", "r", "", nil)}, []string{"x"}},
		{"a transient queue", []Command{x, DeclareQueue{Queue: Queue{VHost: "/", Name: "t", Home: "a@1"}}, bindQueue("x", "t", "", nil)}, nil},
		{"an auto-delete exchange", []Command{autoDelete("x"), toQueue}, []string{"x"}},
		{"a chain through a durable exchange",
			[]Command{x, y, exchange("d", Fanout), toQueue, bindExchange("d", "x"), bindExchange("y", "d")}, []string{"x", "y"}},
		{"a branch that leads nowhere", []Command{x, y, toQueue, bindExchange("x", "y")}, []string{"x"}},
		{"a cycle with a queue",
			[]Command{x, y, z, toQueue, bindExchange("x", "y"), bindExchange("y", "z"), bindExchange("z", "x")}, []string{"x", "y", "z"}},
		{"a cycle without a queue", []Command{x, y, bindExchange("x", "y"), bindExchange("y", "x"), bindExchange("x", "x")}, nil},
		{"an exchange with the name of a queue", []Command{x, nonDurable("q", nil), bindExchange("x", "q")}, nil},
		{"an alternate exchange", []Command{x, nonDurable("y", alternate("x")), toQueue}, []string{"x", "y"}},
		{"an alternate exchange by policy", []Command{x, y, z, byPolicy("^y$", "alternate-exchange", "x"), toQueue}, []string{"x", "y"}},
		{"a missing alternate exchange", []Command{nonDurable("y", alternate("q"))}, nil},
		{"the default exchange as the alternate", []Command{nonDurable("y", alternate(""))}, []string{"y"}},
		{"a dead-letter exchange", []Command{x, durable("source", Arguments{"x-dead-letter-exchange": "x"}), toQueue}, []string{"x"}},
		{"delayed messages", []Command{withQueue(Delayed, Arguments{"x-delayed-type": Direct}), y, bindExchange("y", "x")}, []string{"x", "y"}},
		{"recent history", []Command{withQueue(RecentHistory, nil)}, []string{"x"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			for at, want := range map[uint64][]string{level.Sixth: nil, level.Seventh: tt.kept} {
				top := New()
				top.SetLevel(at)
				must(t, top, durable("q", nil))
				must(t, top, tt.setup...)
				must(t, top, DropVolatile{Through: top.Serial()})
				if got := nonDurableNames(top, "/"); !slices.Equal(got, want) {
					t.Errorf("level %d keeps %q, want %q", at, got, want)
				}
				checkIndexes(t, top)
			}
		})
	}
}

// survivorsBehind lists the names of the replicated queues that a message to an exchange can reach.
func survivorsBehind(top *Topology, x *Exchange, visited map[string]bool) (names []string) {
	if x == nil || visited[x.Name] {
		return nil
	}
	visited[x.Name] = true
	if x.Name == "" || x.KeepsMessages() {
		names = append(names, hiddenName(x))
	}
	if name, ok := x.AlternateExchange(); ok {
		names = append(names, survivorsBehind(top, top.Exchange(x.VHost, name), visited)...)
	}
	for _, b := range top.BindingsFrom(x.VHost, x.Name) {
		if b.ToExchange {
			names = append(names, survivorsBehind(top, top.Exchange(x.VHost, b.Destination), visited)...)
		} else if q := top.Queue(x.VHost, b.Destination); q.Group != 0 && !q.Exclusive {
			names = append(names, q.Name+" by "+b.Source+" "+b.Identity())
		}
	}
	slices.Sort(names)
	return names
}

func TestARestartDeletesExactlyTheExchangesThatNoSurvivingQueueNeeds(t *testing.T) {
	kept, deleted := 0, 0
	r, top := rand.New(rand.NewPCG(*seed, 11)), New()
	for i := range 20_000 {
		if top.Apply(randomCommand(r)); i%20 != 0 {
			continue
		}
		restarted, err := RestoreTopology(top.AppendSnapshot(nil))
		if err != nil {
			t.Fatal(err)
		}
		must(t, restarted, DropVolatile{Through: math.MaxUint64})
		for _, vhost := range top.VHosts() {
			for _, x := range top.Exchanges(vhost) {
				after := restarted.Exchange(vhost, x.Name)
				want, got := survivorsBehind(top, x, map[string]bool{}), survivorsBehind(restarted, after, map[string]bool{})
				if !slices.Equal(got, want) || (after != nil) != (x.Durable || len(want) > 0) {
					t.Fatalf("seed %d, command %d: %+v led to %q, and is now %+v, which leads to %q", *seed, i, x, want, after, got)
				}
				if after == nil {
					deleted++
				} else if !x.Durable && !x.KeepsMessages() {
					kept++
				}
			}
		}
	}
	if kept == 0 || deleted == 0 {
		t.Errorf("the restarts kept %d non-durable exchanges and deleted %d, want some of both", kept, deleted)
	}
}
