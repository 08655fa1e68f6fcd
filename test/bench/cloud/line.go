//go:build linux

package cloud

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// idlePoll is the longest time that an idle delay line takes to notice that it was closed.
const idlePoll = 50 * time.Millisecond

// Tally counts delayed events.
type Tally struct {
	Count int64         `json:"count"`
	Held  time.Duration `json:"held_ns"` // sum of the actual delays
}

// Add adds another tally to t.
func (t *Tally) Add(o Tally) { t.Count, t.Held = t.Count+o.Count, t.Held+o.Held }

// Mean returns the mean delay, or 0 if there were no events.
func (t Tally) Mean() time.Duration { return t.Held / time.Duration(max(t.Count, 1)) }

// receiveFunc reads one event from a readable descriptor. It returns the function that lets the event proceed, or nil if the event is gone.
type receiveFunc func() (release func() error, err error)

// delayLine holds each event of a file descriptor for a fixed time. Events keep their order, and their delays overlap.
type delayLine struct {
	closing atomic.Bool
	done    chan error

	mu    sync.Mutex
	tally Tally
}

// startDelayLine takes ownership of fd.
func startDelayLine(fd int, delay time.Duration, receive receiveFunc) *delayLine {
	l := &delayLine{done: make(chan error, 1)}
	go func() { l.done <- errors.Join(l.run(fd, delay, receive), unix.Close(fd)) }()
	return l
}

func (l *delayLine) run(fd int, delay time.Duration, receive receiveFunc) error {
	runtime.LockOSThread() // never unlocked, so that the thread and its priority end with the goroutine
	if err := prioritizeThread(); err != nil {
		return fmt.Errorf("prioritize the delay thread: %w", err)
	}
	type event struct {
		received time.Time
		release  func() error
	}
	var held []event // at most the events that this thread can read within one delay
	for !l.closing.Load() {
		timeout := idlePoll
		for ; len(held) > 0; held = held[1:] {
			age := time.Since(held[0].received)
			if age < delay {
				timeout = delay - age
				break
			}
			l.count(age)
			if err := held[0].release(); err != nil {
				return err
			}
		}
		if readable, err := poll(fd, timeout); err != nil {
			return err
		} else if !readable {
			continue
		}
		if release, err := receive(); err != nil {
			return err
		} else if release != nil {
			held = append(held, event{time.Now(), release})
		}
	}
	return nil
}

// prioritizeThread makes the calling thread wake on time while the brokers saturate the CPU cores.
func prioritizeThread() error {
	err := unix.SchedSetAttr(0, &unix.SchedAttr{Nice: -20, Runtime: uint64(100 * time.Microsecond)}, 0)
	if err != nil && !errors.Is(err, os.ErrPermission) { // without root, the delays grow more under load, and the tally shows it
		return err
	}
	return unix.Prctl(unix.PR_SET_TIMERSLACK, 1, 0, 0, 0)
}

// poll waits until fd is readable. It bypasses the Go scheduler, whose timers can be a millisecond late, and which would queue the caller
// behind the load generator's goroutines. The runtime's preemption signal interrupts the call.
func poll(fd int, timeout time.Duration) (readable bool, err error) {
	p, t := unix.PollFd{Fd: int32(fd), Events: unix.POLLIN}, unix.NsecToTimespec(int64(timeout))
	_, _, errno := unix.RawSyscall6(unix.SYS_PPOLL, uintptr(unsafe.Pointer(&p)), 1, uintptr(unsafe.Pointer(&t)), 0, 0, 0)
	if errno != 0 && errno != unix.EINTR {
		return false, os.NewSyscallError("ppoll", errno)
	}
	return p.Revents&unix.POLLIN != 0, nil
}

func (l *delayLine) count(held time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.tally.Add(Tally{1, held})
}

func (l *delayLine) take() (t Tally) {
	l.mu.Lock()
	defer l.mu.Unlock()
	t, l.tally = l.tally, Tally{}
	return t
}

func (l *delayLine) close() error {
	l.closing.Store(true)
	return <-l.done
}
