package worker

import (
	"testing"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
)

// viewOnly provides the one method of Definitions that a catalog calls.
type viewOnly struct {
	Definitions
	t *topology.Topology
}

func (v viewOnly) View(read func(*topology.Topology)) { read(v.t) }

func TestOnlyFederatedDeclarationsOutdateTheCatalog(t *testing.T) {
	definitions := topology.New()
	definitions.SetLevel(level.Known)
	c := catalog{definitions: viewOnly{t: definitions}}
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
		if err != nil || len(result.Changes) == 0 || c.changed(result.Changes) != step.relevant {
			t.Errorf("%+v: error %v, %d changes, want relevant=%v", step.command, err, len(result.Changes), step.relevant)
		}
	}
}
