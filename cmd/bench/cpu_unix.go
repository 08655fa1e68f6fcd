//go:build unix

package bench

import (
	"syscall"
	"time"
)

// cpuTime returns this process's total user and system CPU time, or 0 if the time is unknown.
func cpuTime() time.Duration {
	var usage syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &usage) != nil {
		return 0
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
