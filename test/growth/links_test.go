package growth

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/federation"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/shovel"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/worker"
	"github.com/warrenmq/warren/broker/workerstate"
)

// linkSite has definitions and a supervisor that lists their shovels and federation links, but runs none.
type linkSite struct {
	worker.Store
	definitions *topology.Topology
	changed     func([]topology.Change)
	supervisor  *worker.Supervisor
}

type linkDefinitions struct{ *linkSite }

func (d linkDefinitions) View(read func(*topology.Topology))    { read(d.definitions) }
func (d linkDefinitions) Watch(changed func([]topology.Change)) { d.changed = changed }
func (s *linkSite) Watch(func())                                {}
func (s *linkSite) Read(read func(*workerstate.State))          { read(workerstate.New()) }

func newLinkSite(t *topology.Topology) *linkSite {
	s := &linkSite{definitions: t}
	s.supervisor = worker.New(worker.Config{Store: s, Definitions: linkDefinitions{s}, Providers: map[worker.Kind]worker.Provider{
		worker.Shovel: new(shovel.Provider), worker.Federation: federation.NewProvider(federation.Config{}),
	}})
	s.changed(t.Contents())
	return s
}

func (s *linkSite) apply(c topology.Command) error {
	result, err := s.definitions.Apply(c)
	s.changed(result.Changes)
	return err
}

func (s *linkSite) statuses(all bool) []worker.Status {
	list := s.supervisor.Statuses(func(worker.Key) bool { return all }, func() []worker.Report { return nil })
	for i := range list {
		list[i].Since = time.Time{}
	}
	return list
}

func setParameter(vhost, component, name string, value any) topology.Command {
	return topology.SetParameter{Parameter: topology.Parameter{VHost: vhost, Component: component, Name: name, Value: value}}
}

func setShovel(vhost, name, source string) topology.Command {
	return setParameter(vhost, "shovel", name, map[string]any{"src-uri": "amqp://", "src-queue": source, "dest-uri": "amqp://", "dest-queue": "out"})
}

func setUpstream(vhost, name, source string) topology.Command {
	return setParameter(vhost, "federation-upstream", name, map[string]any{"uri": "amqp://", "exchange": source})
}

func setPolicy(vhost, name, pattern, key string, value any) topology.Command {
	return topology.SetPolicy{VHost: vhost, Policy: policy.Policy{Name: name, Pattern: pattern, Definition: map[string]any{key: value}}}
}

func declareExchange(vhost, name string) topology.Command {
	return topology.DeclareExchange{Exchange: topology.Exchange{VHost: vhost, Name: name, Type: "topic"}}
}

func randomLinkCommand(r *rand.Rand) topology.Command {
	pick := func(list ...string) string { return list[r.IntN(len(list))] }
	vhost, name, other := pick("/", "v"), pick("a", "b", " a"), pick("a", "b", " a")
	component := pick("shovel", "federation-upstream", federation.SetComponent)
	commands := []topology.Command{
		topology.DeclareVHost{VHost: topology.VHost{Name: "v"}},
		setShovel(vhost, name, other), setUpstream(vhost, name, other), setParameter(vhost, component, name, "malformed"),
		setParameter(vhost, federation.SetComponent, name, []any{map[string]any{"upstream": other}}),
		topology.ClearParameter{VHost: vhost, Component: component, Name: name},
		topology.PauseLink{VHost: vhost, Component: component, Name: name, Paused: r.IntN(2) == 0},
		setPolicy(vhost, name, pick("a", "b", "."), pick("federation-upstream", federation.SetComponent), pick(other, "all")),
		setPolicy(vhost, name, pick("a", "b"), "alternate-exchange", "x"), topology.ClearPolicy{VHost: vhost, Name: name},
		declareExchange(vhost, name), topology.DeleteExchange{VHost: vhost, Name: name},
		topology.DeclareQueue{Queue: topology.Queue{VHost: vhost, Name: name, Group: 1, Durable: true}},
		topology.DeleteQueue{VHost: vhost, Name: name},
	}
	if r.IntN(60) == 0 {
		return topology.DeleteVHost{Name: "v"}
	}
	return commands[r.IntN(len(commands))]
}

func TestUpdatedLinksEqualAFullListing(t *testing.T) {
	for seed := range uint64(10) {
		r, s, most := rand.New(rand.NewPCG(seed, 0)), newLinkSite(topology.New()), 0
		for step := range 500 {
			c := randomLinkCommand(r)
			if s.apply(c) != nil || r.IntN(3) == 0 { // many commands are refused, and some changes must accumulate
				continue
			}
			got, want := s.statuses(true), newLinkSite(s.definitions).statuses(true)
			if !reflect.DeepEqual(got, want) {
				t.Fatalf("seed %d, step %d, %+v: the links are\n%+v\nwant\n%+v", seed, step, c, got, want)
			}
			most = max(most, len(want))
		}
		if most < 8 {
			t.Errorf("seed %d has at most %d links", seed, most)
		}
	}
}

func TestAChangeDoesNotParseOtherLinks(t *testing.T) {
	changes := map[string][]topology.Command{
		"shovel":   {setShovel("/", "new", "in"), topology.ClearParameter{VHost: "/", Component: "shovel", Name: "new"}},
		"upstream": {setUpstream("/", "new", "x"), topology.ClearParameter{VHost: "/", Component: "federation-upstream", Name: "new"}},
		"exchange": {declareExchange("/", "federated"), topology.DeleteExchange{VHost: "/", Name: "federated"}},
		"vhost":    {topology.DeclareVHost{VHost: topology.VHost{Name: "new"}}, setShovel("new", "s", "in"), topology.DeleteVHost{Name: "new"}},
	}
	measure := func(size int, commands []topology.Command) float64 {
		s := newLinkSite(topology.New())
		apply := func(commands ...topology.Command) {
			for _, c := range commands {
				if err := s.apply(c); err != nil {
					t.Fatal(err)
				}
				s.statuses(false)
			}
		}
		apply(setUpstream("/", "u", "x"), setPolicy("/", "p", "^federated", "federation-upstream", "u"))
		for i := range size {
			name := fmt.Sprint("federated", i)
			apply(declareExchange("/", name), setShovel("/", name, "in"), topology.DeclareVHost{VHost: topology.VHost{Name: name}}, setUpstream(name, "u", "x"))
		}
		if n := len(s.statuses(true)); n != 2*size {
			t.Fatalf("%d links, want %d", n, 2*size)
		}
		return testing.AllocsPerRun(10, func() { apply(commands...) })
	}
	for name, commands := range changes {
		const steps = 20 // in which the list of the virtual host's parameters grows
		if small, large := measure(20, commands), measure(200, commands); large > small+steps {
			t.Errorf("%s: %v allocations beside 40 links, but %v beside 400", name, small, large)
		}
	}
}
