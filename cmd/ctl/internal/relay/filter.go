package relay

import (
	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/routing"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
)

// Filter selects messages as a binding would. It routes them through a private routing table, so it matches exactly as the broker does.
type Filter struct{ table *routing.Table }

// filterName is the name of the virtual host and the queue in a Filter's table.
const filterName = "filter"

// NewFilter returns a filter that matches key as a topic exchange does, and arguments as a headers exchange does. A message must match both.
func NewFilter(key string, arguments wire.Table) (*Filter, error) {
	definitions, table := topology.New(), routing.NewTable(routing.Config{})
	for _, command := range []topology.Command{
		topology.DeclareVHost{VHost: topology.VHost{Name: filterName}},
		topology.DeclareQueue{Queue: topology.Queue{VHost: filterName, Name: filterName}},
		topology.Bind{Binding: topology.Binding{VHost: filterName, Source: "amq.topic", Destination: "amq.headers", ToExchange: true, RoutingKey: key}},
		topology.Bind{Binding: topology.Binding{VHost: filterName, Source: "amq.headers", Destination: filterName, Arguments: arguments}},
	} {
		result, err := definitions.Apply(command)
		if err != nil {
			return nil, err
		}
		table.Apply(result.Changes)
	}
	return &Filter{table}, nil
}

// Matches reports whether the filter selects m.
func (f *Filter) Matches(m amqpclient.Message) bool {
	view := message.Of(&queue.Message{Properties: m.Properties})
	cc, _, _ := view.RoutingKeys("CC") // the broker has already refused messages with an invalid CC header
	return len(f.table.Route(filterName, "amq.topic", m.RoutingKey, cc, &view).Queues) > 0
}
