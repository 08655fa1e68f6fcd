package main

import (
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// timerSlack is the maximum delay that the kernel may add to a thread's timers. With the default of 50 µs, Go's sysmon thread wakes 14,000
// times per second while any goroutine runs. Under moderate load, these wakeups use 20% of a node's CPU time. A larger slack does not delay
// network or disk events. However, a blocking system call can hold up other goroutines on the same CPU for about twice timerSlack.
const timerSlack = 500 * time.Microsecond

// raiseTimerSlack sets the timer slack of all current and future threads. Call it before the node starts: it pauses the process until every
// thread has responded, including threads blocked on disk I/O. It fails in binaries built with cgo.
func raiseTimerSlack() error {
	if _, _, errno := syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(timerSlack), 0); errno != 0 {
		return errno
	}
	return nil
}
