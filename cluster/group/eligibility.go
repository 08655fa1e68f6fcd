package group

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/internal/wait"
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

// avoids reports whether a node should lead only if no other replica can.
func (h *Host) avoids(serverID string) bool { return h.cfg.Slow(serverID) || h.cfg.Flapping(serverID) }

// healthyFollowers returns the voting followers that are responsive, not slow and not flapping.
func (g *Group) healthyFollowers() []string {
	return slices.DeleteFunc(g.Status().Replicas, func(id string) bool {
		return id == g.host.cfg.Self || g.host.avoids(id) || !g.responsive(id)
	})
}

// TransferToHealthy makes one attempt to move the leadership of each group to a follower that is neither slow nor flapping.
func (h *Host) TransferToHealthy(ctx context.Context) {
	var transferring sync.WaitGroup
	defer transferring.Wait()
	for i, g := range slices.DeleteFunc(h.Groups(), func(g *Group) bool { return g.raft.State() != raft.Leader }) {
		followers := g.healthyFollowers()
		if len(followers) == 0 {
			continue
		}
		slices.Sort(followers)
		first := i % len(followers) // spreads the groups over the followers
		transferring.Go(func() {
			if err := g.transfer(ctx, slices.Concat(followers[first:], followers[:first])...); err != nil {
				g.logger.Debug("leadership transfer failed", "error", err)
			}
		})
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
