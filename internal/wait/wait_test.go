package wait

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestWithinEndsAtTheValueOrTheTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, start := make(chan int, 1), time.Now()
		if Within(time.Minute, c) || time.Since(start) != time.Minute {
			t.Errorf("an empty channel: want false after a minute, waited %v", time.Since(start))
		}
		time.AfterFunc(time.Second, func() { c <- 1 })
		if start = time.Now(); !Within(time.Minute, c) || time.Since(start) != time.Second {
			t.Errorf("a value after a second: want true at that time, waited %v", time.Since(start))
		}
	})
}

func TestSendBlocksUntilThereIsRoomOrTheContextEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		c := make(chan int, 1)
		if !Send(ctx, c, 1) {
			t.Error("Send failed although the channel has room")
		}
		if Send(ctx, c, 2) || ctx.Err() == nil {
			t.Error("Send on a full channel must fail, and only when the context ends")
		}
		if got := <-c; got != 1 {
			t.Errorf("received %d, want 1", got)
		}
	})
}
