package tick

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestTimersFireAtMultiplesOfTheirPeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now() // synctest's clock starts at midnight, which is exactly on a tick
		time.Sleep(130 * time.Millisecond)
		for _, c := range []struct{ period, want time.Duration }{
			{200 * time.Millisecond, 200 * time.Millisecond},
			{200 * time.Millisecond, 400 * time.Millisecond}, // a call made exactly on a tick waits a full period
			{time.Second, time.Second},
		} {
			if got := (<-Next(c.period)).Sub(start); got != c.want {
				t.Errorf("Next(%v) fired at %v, want %v", c.period, got, c.want)
			}
		}
	})
}
