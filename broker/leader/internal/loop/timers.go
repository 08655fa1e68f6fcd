package loop

import (
	"container/heap"
	"time"
)

// Timers multiplexes all timers of one engine onto one time.Timer, so that 100,000 waiting queues cost a single
// runtime timer. Only the engine's goroutine may use it.
type Timers struct {
	timer   *time.Timer
	armed   bool      // the timer is running
	firesAt time.Time // when the timer fires, if armed
	set     timerHeap
}

// Timer is a function to run at a given time. It is ready for use once Do is set.
type Timer struct {
	Do    func()
	at    time.Time
	index int // the heap index plus 1, or 0 if the timer is not set
}

func newTimers() Timers {
	t := time.NewTimer(time.Hour)
	t.Stop()
	return Timers{timer: t}
}

// At sets or resets a timer. A deadline in the past, including the zero time, means now. The deadline is converted to the monotonic clock,
// so a jump of the wall clock cannot reorder the heap.
func (c *Timers) At(a *Timer, at time.Time) {
	now := time.Now()
	a.at = now.Add(max(at.Sub(now), 0))
	if a.index == 0 {
		heap.Push(&c.set, a)
		return
	}
	heap.Fix(&c.set, a.index-1)
}

// By makes sure that a timer fires at the given time or earlier.
func (c *Timers) By(a *Timer, at time.Time) {
	if a.index == 0 || at.Before(a.at) {
		c.At(a, at)
	}
}

// Cancel stops a timer if it is set.
func (c *Timers) Cancel(a *Timer) {
	if a.index > 0 {
		heap.Remove(&c.set, a.index-1)
	}
}

// Due receives a value when the engine should call Fire.
func (c *Timers) Due() <-chan time.Time { return c.timer.C }

// Arm sets the underlying time.Timer to the earliest deadline of all timers.
func (c *Timers) Arm() {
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

// Fire runs the due timers. The number of runs is limited to the initial size of the heap, so a timer cannot block the engine by
// rescheduling itself forever.
func (c *Timers) Fire() {
	c.armed = false
	now := time.Now()
	for n := len(c.set); n > 0 && len(c.set) > 0 && !c.set[0].at.After(now); n-- {
		a := heap.Pop(&c.set).(*Timer)
		a.Do()
	}
}

// timerHeap is a heap of events, earliest first.
type timerHeap []*Timer

func (h timerHeap) Len() int           { return len(h) }
func (h timerHeap) Less(i, j int) bool { return h[i].at.Before(h[j].at) }
func (h timerHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i+1, j+1
}

func (h *timerHeap) Push(x any) {
	a := x.(*Timer)
	a.index = len(*h) + 1
	*h = append(*h, a)
}

func (h *timerHeap) Pop() any {
	old := *h
	a := old[len(old)-1]
	old[len(old)-1] = nil
	*h = old[:len(old)-1]
	a.index = 0
	return a
}
