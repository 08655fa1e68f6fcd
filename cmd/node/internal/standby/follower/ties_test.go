package follower

import (
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

func TestOnlyQueuesThatCanReachAnUnavailableOneWait(t *testing.T) {
	defined := topology.New()
	apply := func(c topology.Command) {
		t.Helper()
		if _, err := defined.Apply(c); err != nil {
			t.Fatal(err)
		}
	}
	declare := func(name string, deadLetters ...string) {
		arguments := topology.Arguments{}
		for i, value := range deadLetters {
			arguments[[]string{"x-dead-letter-exchange", "x-dead-letter-routing-key"}[i]] = value
		}
		apply(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: name, Durable: true, Group: 1, Arguments: arguments}})
	}
	declare("down")
	declare("plain")
	declare("by-name", "", "down")
	declare("by-other-name", "", "plain")
	declare("chained", "", "by-name")
	declare("by-own-key", "")
	declare("by-key", "amq.direct", "to-down")
	declare("by-other-key", "amq.direct", "to-plain")
	declare("by-any-key", "amq.direct")
	declare("by-exchanges", "amq.fanout", "any")
	declare("by-alternate", "unbound", "any")
	declare("elsewhere", "amq.topic")
	declare("shoveled")
	apply(topology.DeclareExchange{Exchange: topology.Exchange{
		VHost: "/", Name: "unbound", Type: "direct", Durable: true, Arguments: topology.Arguments{"alternate-exchange": "amq.fanout"},
	}})
	for _, b := range []topology.Binding{
		{Source: "amq.direct", Destination: "down", RoutingKey: "to-down"},
		{Source: "amq.direct", Destination: "plain", RoutingKey: "to-plain"},
		{Source: "amq.fanout", Destination: "amq.direct", ToExchange: true},
		{Source: "amq.topic", Destination: "plain", RoutingKey: "#"},
	} {
		b.VHost = "/"
		apply(topology.Bind{Binding: b})
	}
	defined.SetLevel(7)
	apply(topology.SetParameter{Parameter: topology.Parameter{
		VHost: "/", Component: topology.ShovelComponent, Name: "s", Value: map[string]any{"src-queue": "shoveled"},
	}})

	tied := map[queue.ID]bool{defined.Queue("/", "down").ID: true}
	AddFeeders(defined, tied)
	var names []string
	for id := range tied {
		names = append(names, defined.QueueByID(id).Name)
	}
	slices.Sort(names)
	if got, want := strings.Join(names, " "), "by-alternate by-any-key by-exchanges by-key by-name by-own-key chained down shoveled"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
