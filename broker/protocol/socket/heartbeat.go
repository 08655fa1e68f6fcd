package socket

import (
	"sync"
	"sync/atomic"
	"time"
)

// SendHeartbeats ensures that something is written in every interval, until stop is called or send returns false. An interval of 0 disables
// heartbeats. The caller sets wrote on every write, and send queues one heartbeat. A timer calls send, because an alarm can block the
// connection's goroutine.
func SendHeartbeats(interval time.Duration, wrote *atomic.Bool, send func() bool) (stop func()) {
	if interval == 0 {
		return func() {}
	}
	var mu sync.Mutex
	var timer *time.Timer
	mu.Lock()
	defer mu.Unlock()
	timer = time.AfterFunc(interval/2, func() {
		mu.Lock()
		defer mu.Unlock()
		if timer != nil && (wrote.Swap(false) || send()) {
			timer.Reset(interval / 2)
		}
	})
	return func() {
		mu.Lock()
		defer mu.Unlock()
		timer.Stop()
		timer = nil
	}
}
