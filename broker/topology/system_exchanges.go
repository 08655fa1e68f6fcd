package topology

import "github.com/warrenmq/warren/broker/level"

// The exchanges to which nodes publish events and traces. Clients can only bind to them.
const (
	EventExchange = "amq.rabbitmq.event"
	TraceExchange = "amq.rabbitmq.trace"
)

// NewEventExchange returns the definition of the event exchange.
func NewEventExchange(vhost string) Exchange {
	return Exchange{VHost: vhost, Name: EventExchange, Type: Topic, Durable: true, Internal: true}
}

// declaredByNodes reports whether name is a system exchange. Nodes may declare a system exchange despite its reserved name. Clients cannot
// use this exemption, because CheckNewExchange rejects their declarations before Apply runs.
func (t *Topology) declaredByNodes(name string) bool {
	return name == LogExchange || (name == EventExchange && t.level >= level.Third)
}
