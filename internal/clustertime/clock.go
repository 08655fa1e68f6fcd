// Package clustertime is the source of every time that a node stores, or compares with a stored time.
package clustertime

import "time"

// Clock is one node's source of time. A nil Clock reads the system clock.
type Clock struct{ wall func() time.Time }

// New returns a clock that reads wall.
func New(wall func() time.Time) *Clock { return &Clock{wall} }

// Now returns the current time.
func (c *Clock) Now() time.Time {
	if c == nil {
		return time.Now()
	}
	return c.wall().Round(0)
}

// Until returns the duration until t.
func (c *Clock) Until(t time.Time) time.Duration { return t.Sub(c.Now()) }
