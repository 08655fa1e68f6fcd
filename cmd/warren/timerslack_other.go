//go:build !linux

package main

// raiseTimerSlack does nothing, because only Linux has this setting.
func raiseTimerSlack() error { return nil }
