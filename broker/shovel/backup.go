package shovel

import (
	"encoding/json"

	"github.com/warrenmq/warren/broker/topology"
)

// MoveCheckpoint converts the checkpoint of shovel p for use in another cluster or a backup. Two of its values are specific to a cluster.
// The revision of the shovel's parameter is changed from the first given number to the second (a backup uses 0). The source stream's
// identity, if any, is translated by the callback. MoveCheckpoint returns nil if nothing in the checkpoint applies to p.
func MoveCheckpoint(p topology.Parameter, stored []byte, from, to uint64, stream func(identity string) string) ([]byte, error) {
	d, err := Parse(p.Name, p.Value)
	if err != nil {
		return nil, err
	}
	d.revision = from
	c, err := d.loadCheckpoint(stored)
	if err != nil || (c.Remaining == nil && c.Position == (position{})) {
		return nil, err
	}
	c.Revision = 0
	if c.Remaining != nil {
		c.Revision = to
	}
	if c.Position.Stream != "" {
		c.Position.Stream = stream(c.Position.Stream)
	}
	return json.Marshal(c)
}
