package group

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// transferRetryPause is how soon leaderships that could not be handed over are tried again.
const transferRetryPause = 200 * time.Millisecond

// Yield says whether this node refuses to be handed any leadership.
func (h *Host) Yield(yes bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ineligible = yes
	for _, g := range h.groups {
		g.transport.Yield(yes)
	}
}

// HandOver gives all leaderships to other nodes. It returns how many are left when ctx
// ends, or before if nobody takes them: of groups that have no other replica that is well.
func (h *Host) HandOver(ctx context.Context) (left int) {
	for {
		left = 0
		var (
			transferring sync.WaitGroup
			noTarget     atomic.Int32
		)
		for _, g := range h.Groups() {
			if g.raft.State() != raft.Leader || len(g.Status().Replicas) < 2 {
				continue
			}
			left++
			transferring.Go(func() {
				err := g.transferToAnyVoter(ctx)
				if errors.Is(err, errNoTransferTarget) {
					noTarget.Add(1)
				} else if err != nil {
					g.logger.Debug("leadership transfer failed", "error", err)
				}
			})
		}
		transferring.Wait()
		if left == int(noTarget.Load()) {
			return left
		}
		select {
		case <-ctx.Done():
			return left
		case <-time.After(transferRetryPause):
		}
	}
}
