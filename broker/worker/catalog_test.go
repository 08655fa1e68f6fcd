package worker

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/workerstate"
)

// viewOnly provides the one method of Definitions that a changeTracker calls.
type viewOnly struct {
	Definitions
	t *topology.Topology
}

func (v viewOnly) View(read func(*topology.Topology)) { read(v.t) }

func TestOnlyChangesThatCanAffectALinkOutdateTheCatalog(t *testing.T) {
	definitions := topology.New()
	definitions.SetLevel(level.Known)
	c := changeTracker{definitions: viewOnly{t: definitions}}
	queue := func(name string) topology.Queue {
		return topology.Queue{VHost: "/", Name: name, Group: 1, Durable: true}
	}
	federate := policy.Policy{Name: "p", Pattern: "^federated", Definition: map[string]any{"federation-upstream-set": "all"}}
	upstream := topology.Parameter{VHost: "/", Component: topology.UpstreamComponent, Name: "u", Value: map[string]any{"uri": "amqp://"}}
	if _, err := definitions.Apply(topology.SetPolicy{VHost: "/", Policy: federate}); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		command  topology.Command
		relevant bool
	}{
		{topology.SetParameter{Parameter: upstream}, true},
		{topology.DeclareVHost{VHost: topology.VHost{Name: "other"}}, false},
		{topology.SetPolicy{VHost: "other", Policy: federate}, false},
		{topology.SetParameter{Parameter: topology.Parameter{VHost: "other", Component: "tool", Name: "p", Value: "x"}}, false},
		{topology.DeleteVHost{Name: "other"}, false},
		{topology.SetParameter{Parameter: topology.Parameter{Name: "global", Value: "x"}}, false},
		{topology.SetParameter{Parameter: topology.Parameter{Name: "cluster_name", Value: "x"}}, true},
		{topology.DeclareQueue{Queue: queue("plain")}, false},
		{topology.DeclareQueue{Queue: queue("federated")}, true},
		{topology.DeclareExchange{Exchange: topology.Exchange{VHost: "/", Name: "plain", Type: "topic"}}, false},
		{topology.DeclareExchange{Exchange: topology.Exchange{VHost: "/", Name: "federated", Type: "topic"}}, true},
		{topology.DeleteExchange{VHost: "/", Name: "plain"}, false},
		{topology.DeleteExchange{VHost: "/", Name: "federated"}, true},
		{topology.DeleteQueue{VHost: "/", Name: "plain"}, false},
		{topology.DeleteQueue{VHost: "/", Name: "federated"}, true},
	} {
		result, err := definitions.Apply(step.command)
		if err != nil || len(result.Changes) == 0 || c.record(result.Changes) != step.relevant {
			t.Errorf("%+v: error %v, %d changes, want relevant=%v", step.command, err, len(result.Changes), step.relevant)
		}
	}
}

// withRunningShovels returns a supervisor that has started n shovels. The caller runs its passes.
func withRunningShovels(tb testing.TB, n int) *Supervisor {
	f := &fixture{definitions: topology.New(), state: workerstate.New()}
	f.run = func(ctx context.Context, _ *Handle) error {
		<-ctx.Done()
		return nil
	}
	s := New(Config{Self: self, Store: fakeStore{f}, Definitions: f, Providers: map[Kind]Provider{Shovel: f}, Events: f, Logger: slog.New(slog.DiscardHandler)})
	tb.Cleanup(s.shutDown)
	for i := range n {
		if _, err := f.definitions.Apply(set(fmt.Sprint(i), "value")); err != nil {
			tb.Fatal(err)
		}
	}
	f.changed(f.definitions.Contents())
	s.catalog.read(func(l *listing) {
		f.state.Apply(f.definitions, f.state.Plan(l.appendWanted(nil), workerstate.Cluster{Eligible: []workerstate.Process{self}}))
	})
	if !s.reconcile() || len(s.slots) != n {
		tb.Fatalf("%d of %d shovels run", len(s.slots), n)
	}
	return s
}

func TestAPassAllocatesNothingForUnchangedWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		measure := func(n int) float64 {
			s := withRunningShovels(t, n)
			synctest.Wait()
			return testing.AllocsPerRun(10, func() { s.reconcile() })
		}
		if small, large := measure(10), measure(100); large > small {
			t.Errorf("a pass makes %v allocations with 10 workers, but %v with 100", small, large)
		}
	})
}

func BenchmarkPassOver1000Workers(b *testing.B) {
	s := withRunningShovels(b, 1000)
	for b.Loop() {
		s.reconcile()
	}
}

// upstreamLinks has one link for each upstream.
type upstreamLinks struct{ Provider }

func (upstreamLinks) Specs(t *topology.Topology) (specs []Spec) {
	for _, p := range t.Parameters() {
		specs = append(specs, Spec{Key: Key{Kind: Federation, VHost: p.VHost, Name: p.Name}, Parameter: p.Name})
	}
	return specs
}

func TestALinkThatWasListedBetweenAPauseAndAResumeRuns(t *testing.T) {
	definitions := topology.New()
	definitions.SetLevel(level.Known)
	c := newCatalog(viewOnly{t: definitions}, map[Kind]Provider{Federation: upstreamLinks{}})
	apply := func(command topology.Command) []topology.Change {
		result, err := definitions.Apply(command)
		if err != nil {
			t.Fatal(err)
		}
		return result.Changes
	}
	runs := func() (runnable bool) {
		c.read(func(l *listing) { runnable = l.sorted[0].runnable() })
		return runnable
	}
	upstream := topology.Parameter{VHost: "/", Component: topology.UpstreamComponent, Name: "u", Value: map[string]any{"uri": "amqp://"}}
	pause := topology.PauseLink{VHost: "/", Component: upstream.Component, Name: "u", Paused: true}
	c.changes.record(apply(topology.SetParameter{Parameter: upstream}))
	before := runs()
	c.changes.record(apply(topology.SetPolicy{VHost: "/", Policy: policy.Policy{Name: "p", Definition: map[string]any{"federation-upstream": "u"}}}))
	late := apply(pause)
	between := runs()
	pause.Paused = false
	c.changes.record(append(late, apply(pause)...))
	if after := runs(); !before || between || !after {
		t.Errorf("the link runs: %t, %t and %t", before, between, after)
	}
}
