package shovel

import (
	"encoding/json"

	"github.com/warrenmq/warren/broker/topology"
)

// MoveCheckpoint converts a shovel's checkpoint for use in another cluster or a backup. The arguments "from" and "to" are the old and new
// revisions of p. A backup has revision 0. The stream callback maps the source stream's old identity, if any, to its new identity.
// MoveCheckpoint returns nil if nothing in the checkpoint applies to p.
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
