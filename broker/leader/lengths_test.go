package leader_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

// The ledger counts a removal only when it commits, which can be after the statistics were sampled.
func TestALossThatCommitsAfterASampleIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &slowLog{}
		r := newRig(t, leader.Config{Log: log})
		r.log.Propose(queue.EncodeCommands(queue.Level{Level: 4}), func(_ []queue.Result, err error) { must(t, err) }) // ledgers need level 4
		sample := func() (expired uint64) {
			synctest.Wait()
			list, _, err := r.engine.Changed(t.Context())
			must(t, err)
			for _, f := range list {
				expired += f.NewLosses[queue.DiscardedExpired]
			}
			return expired
		}
		r.send(withTTL("a", time.Second))
		sample()
		log.hold(true)
		for range 2 { // with two control batches in flight, the removal cannot be proposed
			go func() { _ = r.engine.Unseal(t.Context(), q1) }()
			synctest.Wait()
		}
		time.Sleep(2 * time.Second)
		before := sample()
		log.hold(false)
		time.Sleep(time.Second)
		if after := sample(); before != 0 || after != 1 {
			t.Errorf("%d losses before the commit and %d after it, want 0 and 1", before, after)
		}
	})
}
