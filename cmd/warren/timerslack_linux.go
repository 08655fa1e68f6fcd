package main

import (
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// timerSlack is how long the kernel may delay a thread's timer wakeup. With the default of 50 µs, Go's sysmon thread
// wakes 14,000 times per second while any goroutine runs, which uses a fifth of a node's CPU time under moderate
// load. Network and disk events are not delayed. The cost is that a blocking system call can hold up other
// goroutines on the same CPU for about twice timerSlack.
const timerSlack = 500 * time.Microsecond

// raiseTimerSlack sets the timer slack of all threads; new threads inherit it. It must run before the node starts,
// because it pauses the whole process until every thread has responded, even a thread blocked on disk I/O.
// It fails in a binary that was built with cgo.
func raiseTimerSlack() error {
	if _, _, errno := syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(timerSlack), 0); errno != 0 {
		return errno
	}
	return nil
}
