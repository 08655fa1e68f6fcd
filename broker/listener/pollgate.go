package listener

import (
	"errors"
	"os"
	"runtime"
	"sync"
	"time"
)

const (
	// passesPerPoll is how many goroutines pass a pollGate between two waits for the network poller.
	passesPerPoll = 64
	// pollTimeout limits one wait for the network poller.
	pollTimeout = time.Second
)

// pollGate holds goroutines back while Go's network poller has a backlog. The poller takes ready sockets from the kernel in order, 128 at a
// time. As long as any goroutine can run, it does so only about every 10 ms. If 10,000 clients disconnect and their cleanup keeps the CPU
// busy, a Raft heartbeat that arrives next therefore stays unread for about a second. Pausing the cleanup lets the poller catch up first.
type pollGate struct {
	mu     sync.Mutex // held during a wait for the poller, so that all later callers wait too
	passes uint
}

// pass returns when the caller may continue. An error means only that the caller may not have waited long enough.
func (g *pollGate) pass() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.passes++
	if g.passes%passesPerPoll != 0 {
		return nil
	}
	return awaitPoller()
}

// awaitPoller waits until the network poller has reported all sockets that are ready now. It makes a pipe readable, which puts the pipe
// behind those sockets in the kernel's list, and then waits for the poller to report the pipe.
func awaitPoller() error {
	r, w, err := os.Pipe()
	if err != nil {
		return err
	}
	defer r.Close()
	defer w.Close()
	err = r.SetReadDeadline(time.Now().Add(pollTimeout)) // fails on Windows, where the poller does not support these pipes
	if err != nil {
		return err
	}
	raw, err := r.SyscallConn()
	if err != nil {
		return err
	}
	// An ordinary read would find the byte without using the poller. A raw read waits for the poller whenever its callback returns false.
	var written int
	var writeErr error
	err = raw.Read(func(uintptr) (done bool) {
		if written > 0 {
			return true
		}
		written, writeErr = w.Write([]byte{0})
		return writeErr != nil
	})
	return errors.Join(err, writeErr)
}

// turnstileWidth is how many goroutines per CPU core pass a turnstile in one round of Go's scheduler.
const turnstileWidth = 8

// turnstile spreads out the work of many connections that wake at the same time. Go's scheduler has no priorities, so a Raft heartbeat
// would otherwise wait in the run queue behind thousands of logins or disconnects. An idle node passes a turnstile without delay.
type turnstile chan struct{}

func newTurnstile() turnstile { return make(turnstile, turnstileWidth*runtime.GOMAXPROCS(0)) }

// pass moves the caller to the back of the run queue. While the turnstile is full, further callers wait outside the run queue.
func (t turnstile) pass() {
	t <- struct{}{}
	runtime.Gosched()
	<-t
}

// BeginClose lets the node's other work go first if many connections end at once. Call it before cleaning up after a client.
func (c *Conn) BeginClose() {
	s := c.server
	err := s.closeGate.pass()
	if err != nil {
		s.cfg.Logger.Debug("closing a connection without waiting for the network poller", "error", err)
	}
	s.closes.pass()
}
