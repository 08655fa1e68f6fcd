package deadletter

import (
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/routing"
	"github.com/warrenmq/warren/broker/wire"
)

// Queues routes a stored or broker-generated message through an exchange, and returns the target queues. It ignores x-delay.
func Queues(t *routing.Table, vhost, exchange string, m *queue.Message) []queue.ID {
	p, err := wire.SplitProperties(m.Properties)
	if err != nil {
		return nil
	}
	also := append(keysOf(p.Headers, "CC"), m.Blind...)
	routed := t.RouteDelayed(vhost, exchange, m.RoutingKey, also, new(message.Of(m)))
	return routed.Queues
}
