package bench

import (
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// timerfdSleeper waits on a timerfd. On Linux, Go's timers fire up to a millisecond late in an idle process. Latency is measured from the
// scheduled send time, so that delay would inflate every sample.
type timerfdSleeper struct {
	*os.File
	raw syscall.RawConn
	buf [8]byte
}

func newSleeper() (sleeper, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("cannot create a timer: %w%s", err, remedy(err))
	}
	s := &timerfdSleeper{File: os.NewFile(uintptr(fd), "timerfd")}
	if s.raw, err = s.SyscallConn(); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func (s *timerfdSleeper) sleep(d time.Duration) error {
	var err error
	closed := s.raw.Control(func(fd uintptr) {
		err = unix.TimerfdSettime(int(fd), 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(d))}, nil)
	})
	if closed == nil && err == nil {
		_, err = s.Read(s.buf[:])
	}
	if err != nil && !errors.Is(err, os.ErrClosed) {
		return fmt.Errorf("cannot wait for the next send time: %w", err)
	}
	return nil
}
