package leftovers

import (
	"context"
	"testing"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// countedQueue accepts every deletion, as a queue does whose messages a client has taken since they were counted.
type countedQueue struct {
	Definitions
	counts  leader.Counts
	deleted bool
}

func (*countedQueue) Current(context.Context) error { return nil }

func (q *countedQueue) Counts(context.Context, queue.ID) (leader.Counts, error) { return q.counts, nil }

func (q *countedQueue) Delete(context.Context, topology.Queue, bool, bool, string) (uint64, error) {
	q.deleted = true
	return 0, nil
}

func TestAQueueIsDeletedOnlyIfNoClientCanHoldAMessage(t *testing.T) {
	for counts, want := range map[leader.Counts]bool{{}: true, {Ready: 1}: false, {Unacked: 1}: false} {
		q := &countedQueue{counts: counts}
		f := Finisher{Definitions: q}
		if err := f.finish(t.Context(), topology.Leftover{Queue: new(topology.Queue)}); q.deleted != want || (err == nil) != want {
			t.Errorf("with %+v, the queue is deleted: %t; error %v", counts, q.deleted, err)
		}
	}
}
