package core

import (
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/topology"
)

// resolveLongKey checks the length of a routing key. Only a message with x-full-routing-key can have a key over 255 bytes. If the message
// has the shortened key, as it does after a shovel or a federation link, resolveLongKey restores the whole key. Routing and topic
// permissions then use the whole key.
func (c *Client) resolveLongKey(p *Publication) error {
	m := &p.Message
	if full, ok := p.View.FullKey(m.RoutingKey); ok {
		var supported bool
		c.cfg.Definitions.View(func(t *topology.Topology) { supported = t.Level() >= level.Fourth })
		if supported {
			m.RoutingKey = full
			return nil
		}
	}
	if len(m.RoutingKey) > maxNameBytes {
		return errorf(PreconditionFailed, "routing key of %d bytes is longer than the maximum of %d", len(m.RoutingKey), maxNameBytes)
	}
	return nil
}
