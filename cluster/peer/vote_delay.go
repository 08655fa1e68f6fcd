package peer

import (
	"context"
	"sync"
	"time"

	"github.com/warrenmq/warren/internal/wait"
)

// voteDelay keeps a follower from voting while the leader's lease may still rely on the follower's acknowledgement. Raft enforces this rule
// only for requests that it has processed. voteDelay covers the other cases: heartbeats acknowledged while Raft's main loop was busy, and
// requests acknowledged before the replica was reopened. A leadership transfer is not delayed.
//
// A heartbeat can safely race with a vote, because Raft raises its term before the vote checks the delay. A heartbeat that arrives after
// the term change is not acknowledged. One that arrives earlier has already extended the delay when the vote checks it.
type voteDelay struct {
	mu    sync.Mutex
	until time.Time
}

// extendIf delays votes for d from now if following returns true, and returns that result. The check and the update are atomic.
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
