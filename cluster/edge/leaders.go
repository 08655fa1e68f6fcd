package edge

import (
	"context"

	"github.com/warrenmq/warren/broker/queue"
)

// Leaders lets other services send requests to the leaders of queue groups.
type Leaders struct{ Edge *Edge }

// GroupOf returns the replicated group of a queue. It returns false if the queue is unknown or transient.
func (l Leaders) GroupOf(id queue.ID) (group uint64, ok bool) {
	t, ok := l.Edge.target(id)
	return t.Group, ok && t.Group != 0
}

// Retry calls request with the ServerID of a group's current leader until the request succeeds or ctx ends. A leader change cancels the
// attempt in progress.
func (l Leaders) Retry(ctx context.Context, group uint64, request func(ctx context.Context, node string) error) error {
	return l.Edge.retryAtLeader(ctx, Target{Group: group}, request)
}
