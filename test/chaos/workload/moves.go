package workload

import (
	"context"
	"strings"

	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/chaos/moves"
)

// Moves is the workload that moves the queues of the other workloads between nodes.
const Moves = "moves"

func (c *Clients) moves() feature {
	operator := moves.Operator{
		Nodes: len(c.hosts), Seed: c.seed,
		Call: func(ctx context.Context, node int, method, path string, body, result any) error {
			return c.callJSON(ctx, node+1, method, path, body, result)
		},
		// These queues measure each node, so they must stay there.
		Skip: func(queue string) bool {
			return strings.HasPrefix(queue, "probe-") || strings.HasPrefix(queue, "progress-")
		},
		Report: func(queue string, outcome moves.Outcome, detail string) {
			c.rec.Record(history.Event{Type: history.QueueMove, Queue: queue, Name: string(outcome), Detail: detail})
		},
	}
	return feature{clients: []func(context.Context){func(ctx context.Context) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		go func() {
			select {
			case <-c.stopping:
				cancel()
			case <-ctx.Done():
			}
		}()
		operator.Run(ctx)
	}}}
}
