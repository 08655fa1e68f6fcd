// Package watchdog detects an unresponsive disk. The package itself does no I/O.
//
// A goroutine uses a Pulse to mark the start and end of each disk operation. A watcher goroutine calls Watch.Stalled on every timer tick.
// Stalled counts ticks instead of reading the clock. A paused process gets no ticks, so a pause is not mistaken for a disk stall.
package watchdog

import (
	"sync/atomic"
	"time"
)

// ticks is the number of timer ticks after which an operation counts as stalled. Few, long ticks mean fewer wakeups on an idle node.
const ticks = 6

// Interval returns the tick interval needed to detect a stall after the given timeout.
func Interval(timeout time.Duration) time.Duration { return timeout / ticks }

// Pulse tracks the operations of one goroutine. Its counter is odd during an operation.
type Pulse struct{ n atomic.Uint64 }

// Begin marks the start of an operation. Operations must not overlap.
func (p *Pulse) Begin() { p.n.Add(1) }

// End marks the end of the operation.
func (p *Pulse) End() { p.n.Add(1) }

// Progress returns a counter that changes with every operation. It also reports whether an operation is in progress.
func (p *Pulse) Progress() (n uint64, pending bool) {
	n = p.n.Load()
	return n, n%2 == 1
}

// Each runs the functions in order, tracking each as one disk operation. It stops at the first error.
func (p *Pulse) Each(operations ...func() error) error {
	for _, do := range operations {
		p.Begin()
		err := do()
		p.End()
		if err != nil {
			return err
		}
	}
	return nil
}

// Watch monitors one Pulse.
type Watch struct {
	pulse *Pulse
	last  uint64
	ticks int
}

// On returns a Watch that detects stalls in the operations tracked by p.
func On(p *Pulse) *Watch { return &Watch{pulse: p} }

// Stalled reports whether the current operation has taken too long. It must be called at every tick.
func (w *Watch) Stalled() bool {
	n := w.pulse.n.Load()
	if n%2 == 0 || n != w.last {
		w.last, w.ticks = n, 0
		return false
	}
	w.ticks++
	return w.ticks >= ticks
}
