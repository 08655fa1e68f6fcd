package group

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/wait"
)

// transferRetryPause is the delay before failed leadership transfers are retried.
const transferRetryPause = 200 * time.Millisecond

// Yield sets whether this node refuses to accept leadership transfers, in all groups.
func (h *Host) Yield(yes bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ineligible = yes
	for _, g := range h.groups {
		g.transport.Yield(yes || (g.repairer != nil && g.repairer.ineligible))
	}
}

// HandOver transfers the leadership of all groups to other nodes. It returns the number of groups still led by this node. It gives up when
// ctx is done, or when none of those groups has another healthy replica.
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
		if !wait.Sleep(ctx, transferRetryPause) {
			return left
		}
	}
}
