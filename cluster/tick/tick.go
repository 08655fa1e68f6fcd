// Package tick schedules periodic work so that an idle node wakes up rarely.
//
// Waking a sleeping process costs far more than a typical periodic check. Ordinary tickers start at different moments, so each ticker
// causes its own wake-ups. Timers from this package fire at wall-clock multiples of their period. Loops with different periods therefore
// share a wake-up at every common multiple.
package tick

import "time"

// Until returns the time until the next multiple of period. The result is positive and at most period, even
// if the wall clock is changed.
func Until(period time.Duration) time.Duration {
	now := time.Now()
	return now.Truncate(period).Add(period).Sub(now)
}

// Next returns a channel that delivers one tick, at the next multiple of period.
func Next(period time.Duration) <-chan time.Time { return time.After(Until(period)) }
