package group

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// The leader must not start a second leadership transfer to a follower right after one timed out. It would block inside Raft, and the
// leader would reject all further proposals.
func TestOverlappingTransfersDoNotBlockProposals(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ps := newWorld(t).startThree()
		leader := awaitLeading(t, ps)
		dead := without(ps, leader)[0]
		dead.kill()
		mustPropose(t, leader, configure)
		time.Sleep(5 * time.Second) // replication now waits for the dead follower
		var calls atomic.Int32
		leader.host.cfg.Resign = func(context.Context, uint64) func() {
			if calls.Add(1) == 1 {
				time.Sleep(1500 * time.Millisecond) // wait for the other transfer to time out
			}
			return func() {}
		}
		var transfers sync.WaitGroup
		for range 2 {
			transfers.Go(func() {
				if err := leader.group.transfer(t.Context(), dead.id); err == nil {
					t.Error("a dead follower took the leadership")
				}
			})
		}
		transfers.Wait()
		time.Sleep(time.Second)
		mustPropose(t, leader, numbered(1))
	})
}
