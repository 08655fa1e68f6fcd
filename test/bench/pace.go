//go:build linux

package bench

import (
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// minTick is the minimum interval between the pacer's wakeups. If the publish rate is too high for that, each wakeup sends several
// messages.
const minTick = 100 * time.Microsecond

// pacer schedules messages at even intervals. It uses a timerfd, because time.Sleep can return a millisecond late. That delay would count
// as broker latency.
type pacer struct {
	timer *os.File
	start time.Time
	rate  int64
	sent  int64
}

// newPacer starts a schedule, shifted by the given offset.
func newPacer(rate int, offset time.Duration) (*pacer, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("create a timer: %w", err)
	}
	p := &pacer{timer: os.NewFile(uintptr(fd), "timerfd"), start: time.Now().Add(offset), rate: int64(rate)}
	tick := max(time.Second/time.Duration(rate), minTick)
	schedule := unix.ItimerSpec{Interval: unix.NsecToTimespec(int64(tick)), Value: unix.NsecToTimespec(int64(offset + tick))}
	if err := unix.TimerfdSettime(fd, 0, &schedule, nil); err != nil {
		return nil, errors.Join(fmt.Errorf("start a timer: %w", err), p.timer.Close())
	}
	return p, nil
}

// next waits until the next message is due and returns the intended send time. That time is in the past if the caller is behind schedule.
func (p *pacer) next() (time.Time, error) {
	p.sent++
	due := p.start.Add(time.Duration(p.sent * int64(time.Second) / p.rate))
	var expirations [8]byte
	for time.Now().Before(due) {
		if _, err := p.timer.Read(expirations[:]); err != nil {
			return due, fmt.Errorf("wait for a timer: %w", err)
		}
	}
	return due, nil
}
