package explain

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/internal/jmstopic"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/routing"
	"github.com/warrenmq/warren/broker/topology"
)

var seed = flag.Uint64("seed", 1, "seed of the first random topology")

var (
	exchangeNames = []string{"amq.topic", "a", "b", "c", "d", "e"}
	queueNames    = []string{"q", "1", "2", "a.b", jmstopic.QueuePrefix + "1", jmstopic.QueuePrefix + "2"}
	routingKeys   = []string{"", "1", "2", "q", "a.b", "a.b.c", jmstopic.TemporaryPrefix + "1"}
)

func pick[T any](r *rand.Rand, values ...T) T { return values[r.IntN(len(values))] }

func randomExchange(r *rand.Rand, name string) topology.Command {
	kind, args := pick(r, append(topology.ExchangeTypes(), topology.FederationUpstream)...), table{}
	switch kind {
	case topology.Delayed:
		args["x-delayed-type"] = pick(r, topology.Direct, topology.Topic, topology.Fanout, topology.ModulusHash, topology.Random)
	case topology.ConsistentHash:
		args = pick(r, table{}, table{topology.HashHeader: "a"}, table{topology.HashProperty: "message_id"})
	case topology.Deduplicating:
		args["x-cache-size"] = int64(10)
	case topology.FederationUpstream:
		args[topology.MaxHops] = int64(1)
	}
	if r.IntN(3) == 0 {
		args["alternate-exchange"] = pick(r, append(exchangeNames, "missing", "")...)
	}
	return exchangeOf(name, kind, args)
}

func randomBinding(r *rand.Rand) topology.Binding {
	b := topology.Binding{
		VHost: "/", Source: pick(r, exchangeNames...), Destination: pick(r, queueNames...), RoutingKey: pick(r, append(routingKeys, "#", "a.*", "3")...),
		Arguments: pick(r, nil, table{"a": int64(1)}, table{"x-match": "any", "a": "1", "b": nil}, table{topology.JMSSelector: `{'=',{'ident',<<"a">>},1}.`}),
	}
	if r.IntN(3) == 0 {
		b.ToExchange, b.Destination = true, pick(r, exchangeNames...)
	}
	return b
}

// randomTopology returns a topology and a routing table that has followed its changes.
func randomTopology(t *testing.T, r *rand.Rand) (*topology.Topology, *routing.Table) {
	top := define(t)
	routes := routing.NewTable(routing.Config{Random: r.IntN, Local: func(queue.ID) bool { return r.IntN(2) == 0 }})
	routes.Apply(top.Contents())
	var commands []topology.Command
	for _, name := range exchangeNames[1:] {
		commands = append(commands, randomExchange(r, name))
	}
	for _, name := range queueNames[1:] {
		commands = append(commands, queueOf(name, jmstopic.Terms{Filters: pick(r, "", `{"selector":"a = 1"}`)}.Arguments()))
	}
	for range r.IntN(40) {
		commands = append(commands, topology.Bind{Binding: randomBinding(r)})
	}
	commands = append(commands, alternatePolicy(pick(r, exchangeNames...), pick(r, exchangeNames...)))
	commands = append(commands, topology.DeleteQueue{VHost: "/", Name: pick(r, queueNames...)})
	for _, c := range commands {
		if result, err := top.Apply(c); err == nil { // some random bindings are invalid for their exchange's type
			routes.Apply(result.Changes)
		}
	}
	return top, routes
}

// publish returns the sorted names of the queues that real routing finds, after any delay.
func publish(top *topology.Topology, routes *routing.Table, m Message, also []string) []string {
	stored := &queue.Message{Exchange: m.Exchange, RoutingKey: m.RoutingKey, Properties: m.Properties}
	view, names := message.Of(stored), make(map[string]bool)
	add := func(result routing.Result) {
		result.Select(stored, nil, new([]queue.ID))
		for _, id := range result.Queues[:len(result.Queues)-result.Silent] {
			names[top.QueueByID(id).Name] = true
		}
	}
	result := routes.Route("/", m.Exchange, m.RoutingKey, also, &view)
	add(result)
	for _, id := range result.Delayed {
		add(routes.RouteDelayed("/", top.QueueByID(id).Delays, m.RoutingKey, also, &view))
	}
	return slices.Sorted(maps.Keys(names))
}

// Without candidates, the explained queues must equal those of real routing. Real routing may add candidates, and nothing else.
func TestExplainedQueuesEqualRealRouting(t *testing.T) {
	matchedTypes := make(map[string]bool)
	for s := *seed; s < *seed+200; s++ {
		r := rand.New(rand.NewPCG(s, s))
		top, routes := randomTopology(t, r)
		for i := range 30 {
			headers := pick(r, table{}, table{"a": int64(1)}, table{"a": "1"}, table{"b": true}, table{topology.ReceivedFrom: []any{table{}}})
			var also []string
			if r.IntN(3) == 0 {
				also = []string{pick(r, routingKeys...)}
				headers[pick(r, "CC", "BCC")] = []any{also[0]}
			}
			if r.IntN(2) == 0 {
				headers[routing.DelayHeader] = int64(10)
			}
			m := Message{"/", pick(r, append(exchangeNames, "")...), pick(r, routingKeys...), encode(t, fmt.Sprint(i), headers)}
			report, err := Explain(viewOf(top), m)
			if err != nil {
				t.Fatal(err)
			}
			want, got := publish(top, routes, m, also), []string(nil)
			for _, q := range report.Queues {
				if !q.Candidate || slices.Contains(want, q.Name) {
					got = append(got, q.Name)
				}
			}
			if !slices.Equal(got, want) || (report.Outcome != Possible && (report.Outcome == Routed) != (len(want) > 0)) {
				t.Fatalf("seed %d, message %d to %q with key %q and %v: real routing finds %q, but the report is %+v",
					s, i, m.Exchange, m.RoutingKey, headers, want, report)
			}
			for _, step := range report.Steps {
				matchedTypes[step.Type] = matchedTypes[step.Type] || step.MatchedCount > 0
			}
		}
	}
	for _, kind := range append(topology.ExchangeTypes(), topology.FederationUpstream) {
		if !matchedTypes[kind] {
			t.Errorf("no message matched a binding of an exchange of type %s", kind)
		}
	}
}
