package group

import (
	"testing"

	"github.com/warrenmq/warren/broker/queue"
)

// Readers count the messages that they miss only before a read's first chunk.
func TestAReadEndsWhereRetentionOvertakesIt(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const listed, removed = 4 * runsPerLock, 4 * (runsPerLock + 2)
		c := newStreamCluster(t, func(w *world) { w.streams.Limits.Bytes = 64 << 20 })
		c.publish(runsPerLock + 4)
		into := queue.StreamBuffer{Whole: true}
		into.Reserve = func(int) error {
			if len(into.Chunks) == runsPerLock-1 {
				c.purge(removed)
			}
			return nil
		}
		must(t, c.leader().group.ReadStream(theQueue, 1, &into, 16<<20))
		if next := into.Chunks[len(into.Chunks)-1].Next(); next != listed+1 {
			t.Errorf("the read continued to %d, but retention has removed %d to %d", next, listed+1, removed)
		}
	})
}
