package alarm

import "time"

// releaseDelay is the minimum time for which released memory keeps its allowance. The garbage collector needs that time to return the
// memory to the operating system.
const releaseDelay = 5 * time.Second

// inFlightAllowance keeps messages in flight from raising the memory alarm. The memory budget already limits them, and slows only the
// virtual host that holds them. An alarm would block every virtual host, including the publishes and commits that release this memory.
type inFlightAllowance struct {
	measure   func() uint64
	setTarget func(bytes uint64)

	target uint64 // the last value passed to setTarget
	// The largest measurements of the current and the previous period. A period lasts for releaseDelay.
	peak, previousPeak uint64
	periodStart        time.Time
}

// update measures the messages in flight, adjusts the memory target, and returns the memory use above which the alarm is raised.
func (a *inFlightAllowance) update(s Status) (threshold uint64) {
	if time.Since(a.periodStart) >= releaseDelay {
		a.previousPeak, a.peak, a.periodStart = a.peak, 0, time.Now()
	}
	inFlight := a.measure()
	a.peak = max(a.peak, inFlight)

	// The target includes only 3/4 of the allowance, because large allocations overshoot it. It moves in steps, because each change briefly
	// stops all goroutines.
	extra, step := min(inFlight, maxAllowance(s))/4*3, s.MemoryLimit/32+1
	if target := s.MemoryLimit + extra/step*step; target != a.target {
		a.target = target
		a.setTarget(target)
	}
	return s.MemoryLimit + min(max(a.peak, a.previousPeak), maxAllowance(s))
}

// maxAllowance is at most half of the watermark, so that operators can block publishers by lowering the watermark. It also leaves a quarter
// of the memory above the watermark free.
func maxAllowance(s Status) uint64 {
	above := s.MemoryTotal - min(s.MemoryLimit, s.MemoryTotal)
	return min(s.MemoryLimit/2, above/4*3)
}
