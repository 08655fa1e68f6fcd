package loop

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// runTimers drives c as Engine.Run does, for d.
func runTimers(c *Timers, d time.Duration) {
	end := time.After(d)
	for {
		c.Arm()
		select {
		case <-c.timer.C:
			c.Fire()
		case <-end:
			return
		}
	}
}

func TestExtremeDeadlinesDoNotStopOtherTimers(t *testing.T) {
	for name, c := range map[string]struct {
		at    time.Time
		fires bool
	}{
		"zero time":      {time.Time{}, true},
		"Unix epoch":     {time.Unix(0, 0), true},
		"distant past":   {time.Unix(-1<<40, 0), true},
		"distant future": {time.Unix(1<<40, 0), false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				timers := newTimers()
				for range 2 { // the second round sets the same deadline again
					fired, other := false, false
					timers.By(&Timer{Do: func() { fired = true }}, c.at)
					timers.By(&Timer{Do: func() { other = true }}, time.Now().Add(time.Second))
					runTimers(&timers, 2*time.Second)
					if fired != c.fires || !other {
						t.Fatalf("fired: %v, want %v; other timer fired: %v", fired, c.fires, other)
					}
				}
			})
		})
	}
}

func TestTimerThatIsAlwaysDueDoesNotBlockTheEngine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		timers, calls := newTimers(), 0
		var a Timer
		a.Do = func() {
			if calls++; calls < 100 {
				timers.At(&a, time.Time{})
			}
		}
		timers.At(&a, time.Now())
		timers.Fire()
		if calls != 1 {
			t.Errorf("one Fire ran the timer %d times, want 1", calls)
		}
	})
}

// Message deadlines are wall clock times. The heap must convert them, or a jump of the wall clock would break its order.
func TestTimersUseTheMonotonicClock(t *testing.T) {
	timers := newTimers()
	a := &Timer{Do: func() {}}
	timers.At(a, time.Now().Add(time.Hour).Round(0))
	if a.at == a.at.Round(0) {
		t.Errorf("deadline %v has no monotonic reading", a.at)
	}
}
func TestTimersFireInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTimers()
		start := time.Now()
		var fired []int
		timers := make([]Timer, 6)
		for i := range timers {
			timers[i].Do = func() { fired = append(fired, i) }
			c.At(&timers[i], start.Add(time.Duration(10-i)*time.Second))
		}
		c.By(&timers[0], start.Add(20*time.Second)) // no effect: the timer is already set for an earlier time
		c.By(&timers[1], start.Add(time.Second))
		c.At(&timers[2], start.Add(30*time.Second))
		c.Cancel(&timers[3])
		c.Cancel(&timers[3])
		for len(c.set) > 0 {
			c.Arm()
			<-c.timer.C
			c.Fire()
		}
		c.Arm()
		if want := []int{1, 5, 4, 0, 2}; !slices.Equal(fired, want) || time.Since(start) != 30*time.Second {
			t.Errorf("fired %v after %v, want %v", fired, time.Since(start), want)
		}
	})
}
