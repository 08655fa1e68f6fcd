// Package watchdog detects a disk that does not respond, without touching the disk.
//
// A goroutine that uses the disk marks the start and end of each operation on a Pulse. The watcher calls Stalled
// on every tick of a timer. It counts ticks instead of reading the clock, so a process that was paused does not
// mistake the pause for a stalled disk.
package watchdog

import (
	"sync/atomic"
	"time"
)

// ticks is how many times in a row an operation must be seen. An idle node wakes for each.
const ticks = 6

// Interval is the time between two ticks such that an operation of timeout is found.
func Interval(timeout time.Duration) time.Duration { return timeout / ticks }

// Pulse says what its owner is at: an odd number during an operation.
type Pulse struct{ n atomic.Uint64 }

// Begin says that an operation begins; an owner does one at a time.
func (p *Pulse) Begin() { p.n.Add(1) }

// End says that it has ended.
func (p *Pulse) End() { p.n.Add(1) }

// Progress returns a number that changes with every operation, and whether one is in progress.
func (p *Pulse) Progress() (n uint64, pending bool) {
	n = p.n.Load()
	return n, n%2 == 1
}

// Each does operations one after another, up to the first that fails.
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

// Watch sees one pulse.
type Watch struct {
	pulse *Pulse
	last  uint64
	ticks int
}

// On returns a watch on p.
func On(p *Pulse) *Watch { return &Watch{pulse: p} }

// Stalled is called at every tick and reports whether the operation under way takes too long.
func (w *Watch) Stalled() bool {
	n := w.pulse.n.Load()
	if n%2 == 0 || n != w.last {
		w.last, w.ticks = n, 0
		return false
	}
	w.ticks++
	return w.ticks >= ticks
}
