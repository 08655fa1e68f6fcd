// Package tick schedules periodic work so that an idle node wakes up rarely.
//
// Waking a sleeping process costs far more than most periodic checks do. Tickers that start at different
// moments each pay that cost. Timers from this package fire at multiples of their period on the wall clock,
// so all loops whose periods have a common multiple share one wake-up.
package tick

import "time"

// Until returns the time until the next multiple of period. The result is positive and at most period, even
// if the wall clock is changed.
func Until(period time.Duration) time.Duration {
	now := time.Now()
	return now.Truncate(period).Add(period).Sub(now)
}

// Next returns a channel that receives once, at the next multiple of period.
func Next(period time.Duration) <-chan time.Time { return time.After(Until(period)) }
