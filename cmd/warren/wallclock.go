//go:build !clockfault

package main

import "time"

// wallClock returns the system clock. Test builds replace it: see wallclock_fault.go.
func wallClock(string) func() time.Time { return time.Now }
