package leader

import (
	"container/heap"
	"time"
)

// clock multiplexes all timers of one engine onto one time.Timer, so that 100,000 waiting queues cost a single
// runtime timer. Only Run's goroutine may use it.
type clock struct {
	timer   *time.Timer
	armed   bool      // the timer is running
	firesAt time.Time // when the timer fires, if armed
	set     timerHeap
}

// timerEvent is a function to run at a given time. It is ready for use once do is set.
type timerEvent struct {
	do    func()
	at    time.Time
	place int // in the heap, from 1; 0: not set
}

func newClock() clock {
	t := time.NewTimer(time.Hour)
	t.Stop()
	return clock{timer: t}
}

// at sets a, or moves it. Any time is valid: one in the past, including the zero time, means now.
// The deadline is converted to the monotonic clock, so a step of the wall clock cannot reorder the heap.
func (c *clock) at(a *timerEvent, at time.Time) {
	now := time.Now()
	a.at = now.Add(max(at.Sub(now), 0))
	if a.place == 0 {
		heap.Push(&c.set, a)
		return
	}
	heap.Fix(&c.set, a.place-1)
}

// by makes sure that a fires at the given time or earlier.
func (c *clock) by(a *timerEvent, at time.Time) {
	if a.place == 0 || at.Before(a.at) {
		c.at(a, at)
	}
}

// stop unsets a.
func (c *clock) stop(a *timerEvent) {
	if a.place > 0 {
		heap.Remove(&c.set, a.place-1)
	}
}

// arm sets the timer for the earliest event.
func (c *clock) arm() {
	switch {
	case len(c.set) == 0:
		if c.armed {
			c.timer.Stop()
			c.armed = false
		}
	case !c.armed || !c.set[0].at.Equal(c.firesAt):
		c.armed, c.firesAt = true, c.set[0].at
		c.timer.Reset(time.Until(c.firesAt))
	}
}

// fire runs the events that are due. It runs at most as many as were scheduled when it began, so an event that
// keeps rescheduling itself cannot block the engine.
func (c *clock) fire() {
	c.armed = false
	now := time.Now()
	for n := len(c.set); n > 0 && len(c.set) > 0 && !c.set[0].at.After(now); n-- {
		a := heap.Pop(&c.set).(*timerEvent)
		a.do()
	}
}

// timerHeap is a heap of events, earliest first.
type timerHeap []*timerEvent

func (h timerHeap) Len() int           { return len(h) }
func (h timerHeap) Less(i, j int) bool { return h[i].at.Before(h[j].at) }
func (h timerHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].place, h[j].place = i+1, j+1
}

func (h *timerHeap) Push(x any) {
	a := x.(*timerEvent)
	a.place = len(*h) + 1
	*h = append(*h, a)
}

func (h *timerHeap) Pop() any {
	old := *h
	a := old[len(old)-1]
	old[len(old)-1] = nil
	*h = old[:len(old)-1]
	a.place = 0
	return a
}
