package routing_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/internal/jmstopic"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/routing"
	"github.com/warrenmq/warren/broker/topology"
)

type topicRig struct {
	t           *testing.T
	definitions *topology.Topology
	table       *routing.Table
	cache       *routing.Cache
	buffer      []queue.ID
}

func newTopicRig(t *testing.T) *topicRig {
	r := &topicRig{t: t, definitions: topology.New(), table: routing.NewTable(routing.Config{})}
	r.table.Apply(r.definitions.Contents())
	r.cache = routing.NewCache(r.table, "/")
	return r
}

func (r *topicRig) apply(c topology.Command) topology.Result {
	result, err := r.definitions.Apply(c)
	if err != nil {
		r.t.Fatal(err)
	}
	r.table.Apply(result.Changes)
	return result
}

func (r *topicRig) bind(name, exchange string, terms jmstopic.Terms) queue.ID {
	id := r.apply(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: name, Durable: true, Arguments: terms.Arguments()}}).Queue.ID
	r.apply(topology.Bind{Binding: topology.Binding{VHost: "/", Source: exchange, Destination: name, RoutingKey: terms.Topic}})
	return id
}

func (r *topicRig) route(exchange, key string, also ...string) []queue.ID {
	result := r.cache.Route(exchange, key, also, nil)
	result.Select(&emptyMessage, nil, &r.buffer)
	return result.Queues
}

var emptyMessage = queue.Message{Properties: []byte{0, 0}}

func (r *topicRig) expect(want []queue.ID, exchange, key string, also ...string) {
	r.t.Helper()
	for range 6 { // the later routes come from the cache
		if got := r.route(exchange, key, also...); !slices.Equal(slices.Sorted(slices.Values(got)), want) {
			r.t.Fatalf("%s %s %v: routed to %v, want %v", exchange, key, also, got, want)
		}
	}
}

func TestTemporaryTopicReachesOnlyItsSubscriptions(t *testing.T) {
	const topic = jmstopic.TemporaryPrefix + "a"
	r := newTopicRig(t)
	r.apply(topology.SetPolicy{VHost: "/", Policy: policy.Policy{Name: "p", Pattern: "topic", Definition: map[string]any{"alternate-exchange": "amq.fanout"}}})
	r.apply(topology.Bind{Binding: topology.Binding{VHost: "/", Source: "amq.direct", Destination: "amq.topic", ToExchange: true, RoutingKey: topic}})
	alternate := r.bind("alternate", "amq.fanout", jmstopic.Terms{})
	r.expect([]queue.ID{alternate}, "amq.topic", "public")
	r.expect(nil, "amq.topic", topic)

	own := r.bind(jmstopic.QueuePrefix+"own", "amq.topic", jmstopic.Terms{Topic: topic})
	wildcard := r.bind(jmstopic.QueuePrefix+"all", "amq.topic", jmstopic.Terms{Topic: "#"})
	r.bind("exact", "amq.topic", jmstopic.Terms{Topic: topic})
	r.expect([]queue.ID{own}, "amq.topic", topic)
	r.expect([]queue.ID{own}, "amq.direct", topic)
	r.expect([]queue.ID{own}, "amq.topic", topic, topic+"/alias")
	r.expect([]queue.ID{own, wildcard}, "amq.topic", topic, "public")
	r.expect([]queue.ID{own, wildcard}, "amq.topic", "public", topic)
	r.apply(topology.DeleteQueue{VHost: "/", Name: jmstopic.QueuePrefix + "own", ID: own})
	r.expect(nil, "amq.topic", topic)
}

func TestSelectRemovesASubscriptionOnlyIfItCannotWantTheMessage(t *testing.T) {
	r := newTopicRig(t)
	subscribe := func(name, filters string) queue.ID {
		return r.bind(jmstopic.QueuePrefix+name, "amq.topic", jmstopic.Terms{Topic: "t", Filters: filters})
	}
	refusing := subscribe("refusing", `{"selector":"a = 1"}`)
	want := []queue.ID{
		subscribe("selecting", `{"selector":"a IS NULL"}`), subscribe("invalid", `{"selector":"a ="}`), subscribe("timed", `{"sql":"UTC() > 0"}`),
		subscribe("beyond the limit", `{"selector":"a = 1"}`+strings.Repeat(" ", 4<<20)),
		r.bind("not a subscription", "amq.topic", jmstopic.Terms{Topic: "t", Filters: `{"selector":"a = 1"}`}),
	}
	r.expect(want, "amq.topic", "t")
	r.expect([]queue.ID{refusing}, "", jmstopic.QueuePrefix+"refusing")

	r.bind("plain", "amq.topic", jmstopic.Terms{Topic: "other"})
	if n := testing.AllocsPerRun(100, func() { r.route("amq.topic", "other") }); n > 0 {
		t.Errorf("%v allocations for a route without a subscription", n)
	}
}
