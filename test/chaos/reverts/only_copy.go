package reverts

import (
	"context"
	"errors"
	"fmt"

	"github.com/warrenmq/warren/test/chaos/history"
)

// OnlyCopy is like EmptyDirectory, but the node has the only replica of a queue, which must come back whole. No other workload may be running.
// It must be a campaign's last fault, because it leaves a group that tolerates no failure. Its number must differ from those of the rounds.
func (in *Injector) OnlyCopy(ctx context.Context, number int) error {
	r := round{Injector: in, clients: in.Clients.StartRevertRound(ctx, number, false)}
	defer r.clients.Stop()
	for node := 1; node <= in.Nodes; node++ {
		r.all = append(r.all, node)
	}
	r.step(func() error { return r.clients.AddOneReplicaQueue(ctx, r.anyNode()) })
	r.work(ctx, r.all)
	node := r.onlyReplica(ctx)
	r.note("n%d has the only replica, and starts on an empty directory", node)
	r.startEmptyAndRemount(ctx, node)
	r.start(node)
	r.work(ctx, r.all)
	return errors.Join(in.err, r.clients.Audit(ctx))
}

// onlyReplica returns the node of the round's only queue.
func (r round) onlyReplica(ctx context.Context) (node int) {
	r.step(func() error {
		return r.poll(ctx, func(all []history.Replica) error {
			placed, err := r.clients.Placements(ctx, 0)
			for _, p := range placed {
				if nodes := nodesOf(all, p.Group); len(nodes) == 1 {
					node = nodes[0]
					return nil
				}
			}
			return errors.Join(err, fmt.Errorf("no queue of %v has exactly one replica", placed))
		})
	})
	return node
}
