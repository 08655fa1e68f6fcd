package leader

import "time"

// TimeSource returns the cluster time. Use it for every time that is stored, or compared with a stored time.
// Durations within one process are measured with package time. A nil TimeSource reads the system clock.
type TimeSource func() time.Time

// Now returns the cluster time.
func (s TimeSource) Now() time.Time {
	if s == nil {
		return time.Now()
	}
	return s()
}

// Until returns the duration until the cluster time is t.
func (s TimeSource) Until(t time.Time) time.Duration { return t.Sub(s.Now()) }
