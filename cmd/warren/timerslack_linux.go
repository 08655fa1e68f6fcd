package main

import (
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// timerSlack is how late the kernel may end a thread's sleep. With the default of 50 µs, Go's monitor thread
// wakes 14,000 times per second whenever any goroutine runs, which takes a fifth of a node's CPU time at a
// moderate load. Network and disk events are not delayed. A blocking system call can keep other goroutines
// from its CPU for about twice this time.
const timerSlack = 500 * time.Microsecond

// raiseTimerSlack sets the slack of all threads, and new threads inherit it. It must run before the node starts,
// because it stops the process until every thread has responded, including one that is blocked on a disk.
// It fails in a binary that was built with cgo.
func raiseTimerSlack() error {
	if _, _, errno := syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(timerSlack), 0); errno != 0 {
		return errno
	}
	return nil
}
