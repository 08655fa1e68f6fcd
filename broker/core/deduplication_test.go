package core_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// countedQueues counts the requests to the leaders of queues.
type countedQueues struct {
	core.Queues
	requests int
}

func (q *countedQueues) Counts(ctx context.Context, id queue.ID) (uint64, int, error) {
	q.requests++
	return q.Queues.Counts(ctx, id)
}

// The leader of a newly created queue may not have the queue's settings yet. A redeclare supplies them by calling Counts.
func TestRedeclaringADeduplicatingQueueAlwaysReachesItsLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := coretest.New(t).Config()
		queues := &countedQueues{Queues: cfg.Queues}
		cfg.Queues = queues
		client, ctx := coretest.Connect(t, coretest.Run(t, cfg), new(coretest.Conn))
		session, err := client.NewSession(ctx, core.SessionOptions{})
		if err != nil {
			t.Fatal(err)
		}
		for want, spec := range []core.QueueSpec{
			{Name: "plain", Durable: true, SkipCounts: true},
			{Name: "q", Durable: true, SkipCounts: true, Arguments: topology.Arguments{"x-message-deduplication": true}},
		} {
			for range 2 {
				if _, err := session.DeclareQueue(ctx, spec); err != nil {
					t.Fatal(err)
				}
			}
			if queues.requests != want {
				t.Errorf("queue %s: %d requests to the leader, want %d", spec.Name, queues.requests, want)
			}
		}
	})
}
