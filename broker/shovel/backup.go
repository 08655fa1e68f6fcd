package shovel

import (
	"encoding/json"

	"github.com/warrenmq/warren/broker/topology"
)

// MoveCheckpoint converts a shovel's checkpoint for another cluster or a backup. The arguments from and to are the parameter's old and new
// revisions; a backup has revision 0. If the checkpoint identifies a source stream, the stream callback returns the new identity. The
// result is nil if nothing in the checkpoint applies to the parameter.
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
