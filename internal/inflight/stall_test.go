package inflight

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/internal/budget"
)

func TestAClientStallsOnlyIfItKeepsMemoryThatOthersWaitFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const timeout = 30 * time.Second
		b := budget.New(64 * mib)
		c := NewConnection(b, "/")
		defer c.Close()
		var stalled atomic.Bool
		clock := NewAckClock()
		c.OnStall(clock, timeout, func() { stalled.Store(true) })
		c.Holder(1).Arrive(1, mib, new(atomic.Int64))
		time.Sleep(2*timeout + time.Second)
		NewConnection(b, "/").Holder(1).Reserve(64*mib, func() {})
		for range 4 {
			c.Sent(progressBytes)
			time.Sleep(timeout / 2)
		}
		clock.Pause()
		time.Sleep(2 * timeout)
		clock.Resume()
		if stalled.Load() {
			t.Fatal("a client that reads slowly, or whose acknowledgements the node does not read, has stalled")
		}
		time.Sleep(timeout)
		if !stalled.Load() {
			t.Error("a client that has stopped reading keeps its memory")
		}
	})
}

func TestNeitherTheNewestNorTheOldestConsumerWaitsForAllStalledOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, granted := budget.New(16*mib), make(chan int)
		holders := make([]*Holder, 20)
		for i := range holders {
			holders[i] = NewConnection(b, "/").Holder(1)
			holders[i].Reserve(12*mib, func() { granted <- i })
		}
		turns := map[int]int{}
		for turn := range holders {
			i := <-granted
			turns[i] = turn
			holders[i].c.Close()
		}
		if oldest, newest := turns[1], turns[len(holders)-1]; oldest > 2 || newest > 2 {
			t.Errorf("the oldest waiting consumer got turn %d, and the newest got turn %d", oldest, newest)
		}
	})
}
