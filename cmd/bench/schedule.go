package bench

import (
	"math"
	"time"
)

// schedule defines when each of a publisher's messages should be sent. Sending one late does not shift the later ones.
type schedule struct {
	first    time.Duration
	interval float64 // nanoseconds
}

// at returns the scheduled send time of message i. The first message has index 0.
func (s schedule) at(i int64) time.Duration {
	return s.first + time.Duration(math.Ceil(float64(i)*s.interval))
}

// dueBy returns how many messages are due at or before t.
func (s schedule) dueBy(t time.Duration) int64 {
	if t < s.first {
		return 0
	}
	return int64(float64(t-s.first)/s.interval) + 1
}

// sleeper paces one publisher.
type sleeper interface {
	// sleep blocks for d or until the sleeper is closed. d must be positive.
	sleep(d time.Duration) error
	Close() error
}

// timerSleeper uses the Go runtime's timers. It is closed by closing the channel.
type timerSleeper chan struct{}

func newTimerSleeper() (sleeper, error) { return make(timerSleeper), nil }

func (s timerSleeper) sleep(d time.Duration) error {
	select {
	case <-time.After(d):
	case <-s:
	}
	return nil
}

func (s timerSleeper) Close() error {
	close(s)
	return nil
}
