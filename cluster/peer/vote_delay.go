package peer

import (
	"context"
	"sync"
	"time"

	"github.com/warrenmq/warren/cluster/internal/wait"
)

// voteDelay keeps a follower from helping to elect a new leader while the current leader may still
// count it toward its lease. Raft does that for the requests that it has processed. voteDelay covers
// what Raft does not know about: heartbeats acknowledged while its main loop was busy, and requests
// acknowledged before the replica was reopened. A leadership transfer is not delayed.
//
// Raft raises its term before it grants or requests a vote, and wait is called after that. So a
// concurrent heartbeat either sees the new term and is not acknowledged, or delays the vote.
type voteDelay struct {
	mu    sync.Mutex
	until time.Time
}

// extendIf delays votes for d from now if following reports true, and returns that result.
func (v *voteDelay) extendIf(d time.Duration, following func() bool) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	if !following() {
		return false
	}
	v.until = time.Now().Add(d)
	return true
}

// wait returns nil when a vote may leave this node.
func (v *voteDelay) wait(ctx context.Context) error {
	v.mu.Lock()
	left := time.Until(v.until)
	v.mu.Unlock()
	if left > 0 {
		wait.Sleep(ctx, left)
	}
	return ctx.Err()
}
