package peer

import (
	"context"
	"sync"
	"time"

	"github.com/warrenmq/warren/cluster/internal/wait"
)

// voteDelay keeps a follower from voting while the leader's lease may still rely on the follower's acknowledgement. Raft enforces this rule
// only for requests that it has processed. voteDelay covers the other cases: heartbeats acknowledged while Raft's main loop was busy, and
// requests acknowledged before the replica was reopened. A leadership transfer is not delayed.
//
// Raft raises its term before it grants or requests a vote, and voteDelay.wait runs after that. So a concurrent heartbeat is safe. If it
// sees the new term, it is not acknowledged. If it sees the old term, it delays the vote.
type voteDelay struct {
	mu    sync.Mutex
	until time.Time
}

// extendIf delays votes for d from now if the callback returns true. It returns the callback's result.
func (v *voteDelay) extendIf(d time.Duration, following func() bool) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	if !following() {
		return false
	}
	v.until = time.Now().Add(d)
	return true
}

// wait blocks until this node may grant or request a vote.
func (v *voteDelay) wait(ctx context.Context) error {
	v.mu.Lock()
	left := time.Until(v.until)
	v.mu.Unlock()
	if left > 0 {
		wait.Sleep(ctx, left)
	}
	return ctx.Err()
}
