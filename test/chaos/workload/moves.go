package workload

import (
	"context"
	"strings"

	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/chaos/moves"
)

// Moves is the workload that moves the queues of the other workloads between nodes.
const Moves = "moves"

// mover returns an operator that moves all queues except the skipped ones.
func (c *Clients) mover(skip func(queue string) bool) moves.Operator {
	return moves.Operator{
		Nodes: len(c.hosts), Seed: c.seed, Skip: skip,
		Call: func(ctx context.Context, node int, method, path string, body, result any) error {
			return c.callJSON(ctx, node+1, method, path, body, result)
		},
		Report: func(queue string, outcome moves.Outcome, detail string) {
			c.rec.Record(history.Event{Type: history.QueueMove, Queue: queue, Name: string(outcome), Detail: detail})
		},
	}
}

func (c *Clients) moves() feature {
	// These queues measure each node, so they must stay there.
	operator := c.mover(func(queue string) bool {
		return strings.HasPrefix(queue, "probe-") || strings.HasPrefix(queue, "progress-")
	})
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
