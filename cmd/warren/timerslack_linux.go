package main

import (
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// timerSlack is the maximum delay that the kernel may add to a thread's timers. It is raised to save CPU: at the default of 50 µs, Go's
// sysmon thread wakes 14,000 times per second while any goroutine runs, which takes 20% of a node's CPU time under moderate load. Network
// and disk events are not delayed. The cost is that a blocking system call can hold up other goroutines on the same CPU for about twice
// timerSlack.
const timerSlack = 500 * time.Microsecond

// raiseTimerSlack sets the timer slack of all current and future threads. Call it before the node starts: it pauses the process until every
// thread has responded, including threads blocked on disk I/O. It fails in binaries built with cgo.
func raiseTimerSlack() error {
	if _, _, errno := syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(timerSlack), 0); errno != 0 {
		return errno
	}
	return nil
}
