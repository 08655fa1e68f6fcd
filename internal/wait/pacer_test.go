package wait

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestPacerPausesOnlyDuringLongWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		paused := func(steps int, work time.Duration) time.Duration {
			var p Pacer
			start := time.Now()
			for range steps {
				time.Sleep(work)
				p.Step()
			}
			return time.Since(start) - time.Duration(steps)*work
		}
		if short, long := paused(900, time.Microsecond), paused(10_000, 10*time.Microsecond); short != 0 || long < 4*time.Millisecond || long > 5*time.Millisecond {
			t.Errorf("paused for %v during 0.9 ms of work, and for %v during 100 ms", short, long)
		}
	})
}
