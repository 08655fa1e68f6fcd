package shovel

import (
	"encoding/json"

	"github.com/warrenmq/warren/broker/internal/origin"
)

// ShiftCheckpoint converts a checkpoint between the two clusters of a standby pair. A queue's ID in the cluster "to" is its ID in the
// cluster "from" plus shift. A call with the clusters swapped and the shift negated restores the checkpoint. A checkpoint without
// a stream of either cluster is returned unchanged.
func ShiftCheckpoint(stored []byte, from, to string, shift int64) []byte {
	var c checkpoint
	if json.Unmarshal(stored, &c) != nil { // the older format, or an invalid checkpoint that the shovel reports when it starts
		return stored
	}
	if id := origin.QueueOf(c.Position.Stream, from); id != 0 {
		c.Position.Stream = origin.StreamIdentity(to, id+uint64(shift))
	} else if id := origin.QueueOf(c.Position.Stream, to); id != 0 {
		c.Position.Stream = origin.StreamIdentity(from, id-uint64(shift))
	} else {
		return stored
	}
	shifted, _ := json.Marshal(c) // cannot fail for strings and integers
	return shifted
}
