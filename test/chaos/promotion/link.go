package promotion

import (
	"errors"
	"sync"
	"time"
)

// ErrBroken is the error of a connection that a Link has ended.
var ErrBroken = errors.New("the link between the regions is broken")

// Link limits the traffic between the two clusters. The zero value passes everything at once.
type Link struct {
	mu      sync.Mutex
	rate    int64 // bytes per second and connection; 0 for no limit
	limited bool
	left    int64 // bytes until the link breaks, if it is limited
}

// Pass takes as long as n bytes need to cross, and returns how many of them do. After an error, the caller must end its connection.
func (l *Link) Pass(n int) (passed int, err error) {
	l.mu.Lock()
	passed, rate := n, l.rate
	if l.limited {
		passed = int(min(int64(n), l.left))
		l.left -= int64(passed)
	}
	l.mu.Unlock()
	if rate > 0 {
		time.Sleep(time.Duration(int64(passed) * int64(time.Second) / rate))
	}
	if passed < n {
		return passed, ErrBroken
	}
	return passed, nil
}

// throttle sets the bandwidth. 0 removes the limit.
func (l *Link) throttle(bytesPerSecond int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rate = bytesPerSecond
}

// breakAfter lets only this many more bytes cross.
func (l *Link) breakAfter(bytes int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.limited, l.left = true, bytes
}

// Break lets nothing more cross.
func (l *Link) Break() { l.breakAfter(0) }

func (l *Link) repair() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.limited = false
}

func (l *Link) broken() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.limited && l.left == 0
}
