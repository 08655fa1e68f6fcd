// Package backoff computes retry delays that double up to a limit. It has no clock, randomness or locks, so its results are deterministic.
// A caller that needs jitter adds it to the result.
package backoff

import "time"

// Exponential is the sequence of delays First, 2*First, 4*First and so on, up to Limit. If First exceeds Limit, every delay is First.
// A retry loop calls Next. A caller that stores its own attempt count or last delay calls Delay or After, which keep no state.
type Exponential struct {
	First, Limit time.Duration
	last         time.Duration
}

// Next returns the next delay of the sequence.
func (e *Exponential) Next() time.Duration {
	e.last = e.After(e.last)
	return e.last
}

// Reset makes Next start again at First.
func (e *Exponential) Reset() { e.last = 0 }

// After returns the delay that follows last. After(0) is First.
func (e Exponential) After(last time.Duration) time.Duration {
	return max(e.First, min(2*last, e.Limit))
}

// Delay returns the delay at position n of the sequence. Delay(0) is First. A large n does not overflow.
func (e Exponential) Delay(n int) time.Duration {
	if e.First > e.Limit>>n {
		return max(e.First, e.Limit)
	}
	return e.First << n
}
