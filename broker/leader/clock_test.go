package leader

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// runClock drives c as Engine.Run does, for d.
func runClock(c *clock, d time.Duration) {
	end := time.After(d)
	for {
		c.arm()
		select {
		case <-c.timer.C:
			c.fire()
		case <-end:
			return
		}
	}
}

// A dead letter that skipped a silent target is parked just after that target has responded.
func TestTimersRunAfterASilentTargetHasResponded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, q, to := &Engine{clock: newClock()}, &queueRuntime{}, retryTarget{target: 4}
		polled, fired := false, false
		q.timer.do = func() { polled = true }
		first, second := &deadLetterAttempt{DeadLetter: queue.DeadLetter{Number: 1}}, &deadLetterAttempt{DeadLetter: queue.DeadLetter{Number: 2}, skipped: []retryTarget{to}}
		q.deadLetters.await(first, &Silent{Targets: []queue.ID{4}})
		q.deadLetters.await(first, nil)
		e.park(q, second, nil, to)
		e.clock.at(&timerEvent{do: func() { fired = true }}, time.Now().Add(10*time.Millisecond))
		runClock(&e.clock, time.Second)
		if !polled || !fired {
			t.Errorf("queue polled: %v, other timer fired: %v; want both", polled, fired)
		}
	})
}

func TestNoDeadlineStopsOtherTimers(t *testing.T) {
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
				clock := newClock()
				for range 2 { // the second round sets the same deadline again
					fired, other := false, false
					clock.by(&timerEvent{do: func() { fired = true }}, c.at)
					clock.by(&timerEvent{do: func() { other = true }}, time.Now().Add(time.Second))
					runClock(&clock, 2*time.Second)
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
		clock, calls := newClock(), 0
		var a timerEvent
		a.do = func() {
			if calls++; calls < 100 {
				clock.at(&a, time.Time{})
			}
		}
		clock.at(&a, time.Now())
		clock.fire()
		if calls != 1 {
			t.Errorf("one ring ran the timer %d times, want 1", calls)
		}
	})
}

// Message TTLs are wall clock times. If the heap kept them that way, a step of the wall clock would break its order.
func TestTimersUseTheMonotonicClock(t *testing.T) {
	clock := newClock()
	a := &timerEvent{do: func() {}}
	clock.at(a, time.Now().Add(time.Hour).Round(0))
	if a.at == a.at.Round(0) {
		t.Errorf("deadline %v has no monotonic reading", a.at)
	}
}
