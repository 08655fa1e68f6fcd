package workerstate

import (
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/topology"
)

// mirror applies a Mirror command. The worker loses its owner, so no earlier assignment can overwrite the checkpoint.
func (s *State) mirror(definitions *topology.Topology, r *Record, c *Command) bool {
	// A record that is ahead of its parameter could never be assigned. The checkpoint is copied again once the parameter has arrived.
	link, _ := definitions.Link(c.Key.VHost, c.Key.Kind.Component(), c.Key.Name)
	if definitions.Level() < level.Fifth || c.Revision > link.Revision || len(c.Checkpoint) > MaxCheckpointBytes {
		return false
	}
	s.replaceOwner(r, Process{})
	r.Key, r.Revision, r.Checkpoint, r.Removed = c.Key, c.Revision, c.Checkpoint, len(c.Checkpoint) == 0
	r.savedGeneration, r.savedSequence = r.Owner.Generation, 0
	return true
}
