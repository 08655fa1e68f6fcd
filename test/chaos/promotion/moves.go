package promotion

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/test/chaos/moves"
)

// moveQueues moves the queues of a virtual host at random, in whichever cluster accepts that. It counts the completed moves in h, once
// stop is called.
func (h *history) moveQueues(ctx context.Context, vhost string, logf func(string, ...any), sites ...*Site) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	var completed atomic.Int64
	for _, s := range sites {
		operator := moves.Operator{Call: s.JSON, Nodes: len(s.Nodes), Seed: uint64(time.Now().UnixNano()), VHost: vhost}
		operator.Report = func(queue string, outcome moves.Outcome, detail string) {
			if outcome == moves.Completed {
				completed.Add(1)
			}
			if outcome != moves.Unknown { // a standby refuses every request
				logf("%s: move of %s %s, %s", s.Name, queue, outcome, detail)
			}
		}
		running.Go(func() { operator.Run(ctx) })
	}
	return func() {
		cancel()
		running.Wait()
		h.locked(func() { h.stats.Moves += int(completed.Load()) })
	}
}
