package core

import (
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
)

// resolveLongKey checks the length of a routing key. Only a message with wire.FullKeyHeader can have a key over 255 bytes. If the message
// has the shortened key, as it does after a shovel or a federation link, resolveLongKey restores the whole key. Routing and topic
// permissions then use the whole key.
func (c *Client) resolveLongKey(p *Publication) error {
	m := &p.Message
	if len(m.RoutingKey) < wire.MinShortenedBytes {
		return nil
	}
	value, _ := p.View.Header(wire.FullKeyHeader)
	full, _ := value.(string)
	if len(full) > maxNameBytes && len(full) <= topology.MaxTopicKey && (m.RoutingKey == full || m.RoutingKey == wire.Shorten(full)) {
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
