package policyeffect

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

func TestDeadLettersThatReachNoOtherQueueCountAsDiscarded(t *testing.T) {
	top := topology.New()
	for _, c := range []topology.Command{
		topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "work", Durable: true, Group: 1}},
		topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "dlq", Durable: true, Group: 1}},
		topology.Bind{Binding: topology.Binding{VHost: "/", Source: "amq.fanout", Destination: "dlq"}},
		topology.Bind{Binding: topology.Binding{VHost: "/", Source: "amq.direct", Destination: "dlq", RoutingKey: "dead"}},
	} {
		if _, err := top.Apply(c); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		queue, exchange, key string
		deadLettered         bool
		text                 string
	}{
		{"work", "amq.fanout", "", true, "dead-lettered"},
		{"work", "amq.direct", "dead", true, "dead-lettered"},
		{"work", "amq.direct", "", true, "must route each"},
		{"work", "", "dlq", true, "dead-lettered"},
		{"work", "amq.direct", "typo", false, `no binding for the routing key "typo"`},
		{"work", "amq.topic", "", false, "has no bindings"},
		{"work", "missing", "", false, "does not exist"},
		{"work", "", "", false, "unless their routing key"},
		{"dlq", "amq.fanout", "", false, "cycle"},
		{"dlq", "amq.direct", "", false, "cycle"},
		{"dlq", "", "dlq", false, "cycle"},
	} {
		s := queue.Settings{DeadLetters: true, DeadLetterExchange: c.exchange, DeadLetterKey: c.key, HasDeadLetterKey: c.key != ""}
		if got := fateOf(top, top.Queue("/", c.queue), &s); got.deadLettered != c.deadLettered || !strings.Contains(got.text, c.text) {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}
