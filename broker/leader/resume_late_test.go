package leader_test

import (
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

// Declares wait for the deletion of an abandoned auto-delete queue, so it must be reported as unused.
func TestLateResumeOfACanceledConsumerReportsTheQueueUnused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		r.configure(queue.Settings{})
		r.resumeSlowly(leader.Resume{Sub: 1, Queue: q1, Cancelled: true, Get: true})
		if len(r.unused.list()) > 0 {
			t.Error("basic.get counts as a consumer")
		}
		r.resumeSlowly(leader.Resume{Sub: 2, Queue: q1, Cancelled: true})
		removal, err := r.engine.Removal(t.Context(), q1)
		if err != nil || !removal.Abandoned || len(r.unused.list()) != 1 {
			t.Errorf("Removal = %+v, %v, reported as unused: %v; want abandoned and reported", removal, err, r.unused.list())
		}
	})
}
