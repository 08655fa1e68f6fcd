package deadletter

import (
	"testing"

	"github.com/warrenmq/warren/broker/internal/jmstopic"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/routing"
	"github.com/warrenmq/warren/broker/topology"
)

func TestDeadLetterSkipsSubscriptionsThatDoNotSelectItUnlessItNeedsATarget(t *testing.T) {
	definitions, routes := topology.New(), routing.NewTable(routing.Config{})
	const name = jmstopic.QueuePrefix + "a"
	for _, c := range []topology.Command{
		topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: name, Durable: true, Arguments: jmstopic.Terms{Filters: `{"selector":"a = 1"}`}.Arguments()}},
		topology.Bind{Binding: topology.Binding{VHost: "/", Source: "amq.topic", Destination: name, RoutingKey: "k"}},
	} {
		if _, err := definitions.Apply(c); err != nil {
			t.Fatal(err)
		}
	}
	routes.Apply(definitions.Contents())
	r := New(Config{Routes: routes, Name: func(queue.ID) (string, bool) { return name, true }})
	for kind, test := range map[string]struct {
		waits bool
		to    *leader.Destination
		want  int
	}{"at most once": {}, "at least once": {waits: true, want: 1}, "move": {to: &leader.Destination{Exchange: "amq.topic"}, want: 1}} {
		j := &job{settings: letters, dead: expired}
		j.settings.DeadLetterExchange, j.settings.DeadLettersWait, j.dead.To = "amq.topic", test.waits, test.to
		if _, now, _, _, err := r.route(j); err != nil || len(now) != test.want {
			t.Errorf("%s: routed to %v with error %v, want %d queues", kind, now, err, test.want)
		}
	}
}
