package edge

import (
	"context"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/wait"
)

// flushPoll is how often Flush checks a session. Polling keeps its cost off the message path.
const flushPoll = 2 * time.Millisecond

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

// Flush waits until none of the earlier publishes to a queue's group is in flight, including those that have timed out.
func (l Leaders) Flush(ctx context.Context, id queue.ID) error {
	t, ok := l.Edge.target(id)
	if !ok {
		return leader.ErrNoQueue
	}
	s, err := l.Edge.session(t)
	if err != nil {
		return err
	}
	for now := time.Now(); s.hasPublishesUpTo(now); {
		if !wait.Sleep(ctx, flushPoll) {
			return ctx.Err()
		}
	}
	return nil
}

// hasPublishesUpTo reports whether the session still has a message that arrived at or before t.
func (s *session) hasPublishesUpTo(t time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	old := func(f *flight) bool { return !f.begun.After(t) } // the end of a detour can put old batches behind newer ones
	return slices.ContainsFunc(s.flights, old) || slices.ContainsFunc(s.sealed, old) || (s.builder.Len() > 0 && !s.begun.After(t))
}
