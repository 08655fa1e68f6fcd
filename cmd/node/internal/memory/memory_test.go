package memory

import (
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/routing"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/budget"
)

// fixture is a Monitor with the state that it watches.
type fixture struct {
	*Monitor
	t        *testing.T
	topology *topology.Topology
	routes   *routing.Table
	mqtt     *mqttstate.State
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{t: t, topology: topology.New(), routes: routing.NewTable(routing.Config{}), mqtt: mqttstate.New()}
	f.Monitor = New(1<<30, State{
		Topology: func(read func(*topology.Topology)) { read(f.topology) },
		MQTT:     func(read func(*mqttstate.State)) { read(f.mqtt) },
	}, slog.New(slog.DiscardHandler))
	f.Definitions.Changed(f.topology.Contents())
	for _, vhost := range []string{"a", "b"} {
		f.mustApply(topology.DeclareVHost{VHost: topology.VHost{Name: vhost}})
		f.mustApply(declare(vhost, "q"))
	}
	return f
}

func (f *fixture) apply(c topology.Command) error {
	if err := f.Definitions.CheckDefinition(c); err != nil {
		return err
	}
	result, err := f.topology.Apply(c)
	f.Definitions.Changed(result.Changes)
	f.routes.Apply(result.Changes)
	return err
}

func (f *fixture) mustApply(c topology.Command) {
	f.t.Helper()
	if err := f.apply(c); err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) used() int64 { return f.Budget.Status().Uses[budget.Definitions].Bytes }

func declare(vhost, name string) topology.Command {
	return topology.DeclareQueue{Queue: topology.Queue{VHost: vhost, Name: name, Durable: true, Group: 1}}
}

func bind(vhost, exchange, key string, arguments topology.Arguments) topology.Command {
	return topology.Bind{Binding: topology.Binding{VHost: vhost, Source: exchange, Destination: "q", RoutingKey: key, Arguments: arguments}}
}

func TestOnlyTheVHostThatExhaustsTheBudgetCannotAddDefinitions(t *testing.T) {
	f := newFixture(t)
	f.Budget.SetLimit(1 << 20)
	var err error
	for i := 0; err == nil && i < 10_000; i++ {
		err = f.apply(bind("a", "amq.topic", fmt.Sprint(i), nil))
	}
	exchange := topology.DeclareExchange{Exchange: topology.Exchange{VHost: "a", Name: "x", Type: topology.Direct}}
	for _, err := range []error{err, f.apply(declare("a", "new")), f.apply(exchange)} {
		if !errors.Is(err, topology.ErrPreconditionFailed) || !strings.Contains(err.Error(), "not enough memory") {
			t.Errorf("got %v, want a refusal that names the cause", err)
		}
	}
	f.mustApply(declare("a", "q"))
	f.mustApply(bind("a", "amq.topic", "0", nil))
	f.mustApply(declare("b", "new"))
	f.mustApply(topology.DeleteQueue{VHost: "a", Name: "q"})
	f.mustApply(declare("a", "new"))
}

func TestMemoryAccountingStaysCorrectAfterSnapshotsAndDeletions(t *testing.T) {
	f := newFixture(t)
	f.mustApply(bind("a", "amq.topic", "x.y", topology.Arguments{"k": "v"}))
	before := f.used()
	f.Definitions.Changed(append([]topology.Change{{Kind: topology.Reset}}, f.topology.Contents()...))
	if f.used() != before {
		t.Errorf("%d bytes after a snapshot, want %d", f.used(), before)
	}
	for _, vhost := range f.topology.VHosts() {
		f.mustApply(topology.DeleteVHost{Name: vhost})
	}
	if f.used() != 0 || len(f.Definitions.queues) != 0 {
		t.Errorf("%d bytes and %d queues remain", f.used(), len(f.Definitions.queues))
	}
}

func TestMQTTSessionsCanResumeButNotBeCreatedWhenBudgetIsExhausted(t *testing.T) {
	f := newFixture(t)
	f.Budget.SetLimit(1 << 20)
	open := func(vhost string, client int) error {
		o := mqttstate.Open{Key: mqttstate.Key{VHost: vhost, ClientID: fmt.Sprint(client)}, Connection: "c", Expiry: 60}
		if err := f.Definitions.CheckSession(o); err != nil {
			return err
		}
		header := mqttstate.Header{Process: mqttstate.Process{Node: "n", Epoch: 1}, Limits: mqttstate.Limits{}.WithDefaults()}
		outcomes, _ := f.mqtt.Apply(&mqttstate.Batch{Header: header, Commands: []mqttstate.Command{o}}, func(string) bool { return true })
		return outcomes[0].Err
	}
	var err error
	for i := 0; err == nil && i < 10_000; i++ {
		err = open("a", i)
	}
	if !errors.Is(err, mqttstate.ErrLimit) {
		t.Fatalf("got %v, want ErrLimit", err)
	}
	if err := errors.Join(open("a", 0), open("b", 0)); err != nil {
		t.Error(err)
	}
}

func TestEstimatedBindingMemoryIsAtLeastTheActualHeapUsage(t *testing.T) {
	shapes := map[string]func(i int) topology.Command{
		"direct":      func(i int) topology.Command { return bind("a", "amq.direct", fmt.Sprint(i), nil) },
		"three words": func(i int) topology.Command { return bind("a", "amq.topic", fmt.Sprint(i, ".x.y"), nil) },
		"many words": func(i int) topology.Command {
			return bind("a", "amq.topic", fmt.Sprint(i, strings.Repeat(".x", 30)), nil)
		},
		"a branch for each": func(i int) topology.Command {
			return bind("a", "amq.topic", strings.Join(strings.Split(fmt.Sprintf("%011b", i), ""), "."), nil)
		},
		"pairs":      func(i int) topology.Command { return bind("a", "amq.topic", fmt.Sprint(i/2, ".", i%2), nil) },
		"two hashes": func(i int) topology.Command { return bind("a", "amq.topic", fmt.Sprint(i, ".#.x.#.y"), nil) },
		"long header": func(i int) topology.Command {
			return bind("a", "amq.headers", "", topology.Arguments{"k": fmt.Sprint(i, strings.Repeat("x", 2000))})
		},
		"many headers": func(i int) topology.Command {
			arguments := topology.Arguments{}
			for k := range 20 {
				arguments[fmt.Sprint("k", k)] = int32(i)
			}
			return bind("a", "amq.headers", "", arguments)
		},
	}
	for name, shape := range shapes {
		f := newFixture(t)
		before := heap()
		for i := range 2000 {
			f.mustApply(shape(i))
		}
		if grown := heap() - before; f.used() < grown || f.used() > 3*grown {
			t.Errorf("%s: estimated %d bytes, and the heap grew by %d", name, f.used(), grown)
		}
	}
}

func heap() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

func TestIdleQueuesAndTheirBindingsStaySmall(t *testing.T) {
	const count = 3000
	f, group := newFixture(t), queue.NewState()
	measure := func(what string, limit int64, add func(name string)) {
		before, estimated := heap(), f.used()
		for i := range count {
			add(fmt.Sprint("device.", i))
		}
		if each, estimate := (heap()-before)/count, (f.used()-estimated)/count; each > min(limit, estimate) {
			t.Errorf("a %s takes %d bytes; the limit is %d and the estimate %d", what, each, limit, estimate)
		}
	}
	measure("queue", 1000, func(name string) {
		arguments := topology.Arguments{"x-queue-type": "quorum"}
		f.mustApply(topology.DeclareQueue{Queue: topology.Queue{VHost: "a", Name: name, Durable: true, Group: 1, Arguments: arguments}})
		q := f.topology.Queue("a", name)
		group.Apply(queue.Entry{Commands: []queue.Command{queue.Configure{Queue: q.ID, Settings: f.topology.Settings(q)}}})
	})
	for _, exchange := range []string{"amq.direct", "amq.topic"} {
		measure("binding to "+exchange, 300, func(name string) {
			f.mustApply(topology.Bind{Binding: topology.Binding{VHost: "a", Source: exchange, Destination: name, RoutingKey: name + ".#"}})
		})
	}
	runtime.KeepAlive(group)
}

func TestLoweringTheMemoryWatermarkDoesNotShrinkTheBudget(t *testing.T) {
	f := newFixture(t)
	f.FollowWatermark(364 << 20)
	f.FollowWatermark(0)
	if got := f.Budget.Status().Limit; got != 200<<20 {
		t.Errorf("the budget is %d MiB, want 200", got>>20)
	}
}
