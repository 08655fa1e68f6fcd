//go:build !linux

package bench

func newSleeper() (sleeper, error) { return newTimerSleeper() }
