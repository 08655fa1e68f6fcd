package group

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

func TestAnEndlessProposerLetsAnotherQueueCommit(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		_, l := w.startWithQueue()
		mustPropose(t, l, queue.EncodeCommands(queue.Configure{Queue: neighbor, Settings: queue.Settings{VHost: "other", Name: "quiet"}}))
		var proposed, committed atomic.Uint64
		var stop atomic.Bool
		stopped, full := make(chan struct{}), make(chan struct{})
		go func() {
			defer close(stopped)
			for !stop.Load() {
				l.group.Propose(publishTo(theQueue, proposed.Add(1), 1), func([]queue.Result, error) {
					<-full
					committed.Add(1)
				})
			}
		}()
		await(t, "the limit on proposals", time.Minute, func() bool { return len(l.group.proposals) == maxProposals })
		close(full)
		before := proposed.Load()
		quiet := make(chan uint64)
		l.group.Propose(publishTo(neighbor, 1, 1), func(_ []queue.Result, err error) {
			if stop.Store(true); err != nil {
				t.Error(err)
			}
			quiet <- committed.Load()
		})
		accepted := proposed.Load()
		if ahead := <-quiet; before < maxProposals || ahead > accepted {
			t.Errorf("%d proposals were waiting, and %d had been made when the quiet one was accepted, but it followed %d", before, accepted, ahead)
		}
		<-stopped
	})
}
