package inflight

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestAckClockSkipsOverlappingPausesUpToTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewAckClock()
		for i, step := range []struct {
			do          func()
			sleep, want time.Duration
		}{
			{c.Pause, time.Second, 0},
			{c.Pause, time.Second, 0},
			{c.Resume, time.Second, 0},
			{c.Resume, time.Second, time.Second},
			{c.Pause, maxPause + time.Second, 2 * time.Second},
			{c.Resume, time.Second, 3 * time.Second},
			{c.Pause, time.Second, 3 * time.Second},
		} {
			step.do()
			time.Sleep(step.sleep)
			if got := c.Now(); got != step.want {
				t.Errorf("after step %d, the clock shows %v, want %v", i, got, step.want)
			}
		}
		if near, due := c.Until(c.Now()+1), c.Until(c.Now()); near != recheckInterval || due != 0 {
			t.Errorf("during a pause, Until returns %v just before a deadline and %v at the deadline", near, due)
		}
	})
}
