package group

import (
	"sync"
	"testing"
	"testing/synctest"
)

// The node closes its stores when Run returns, so no Raft instance may start after that.
func TestRunWaitsForAReplicaThatIsBeingOpened(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		p := w.start("a@1", "a@1")
		awaitLeading(t, []*process{p})
		opening, resume := make(chan struct{}), make(chan struct{})
		w.marks = sync.OnceFunc(func() {
			close(opening)
			<-resume
		})
		var running sync.WaitGroup
		running.Go(func() { p.host.reopen(p.group, "test") })
		<-opening
		running.Go(p.stopHosts)
		synctest.Wait()
		if p.ended.Load() != nil {
			t.Error("Run returned while a replica was being opened")
		}
		close(resume)
		running.Wait()
	})
}
