package socket

import (
	"sync"
	"sync/atomic"
	"time"
)

// SendHeartbeats queues heartbeat whenever nothing was written for half of the negotiated interval, until stop is called or the Writer
// closes. The margin is for clients that give up after one silent interval. An interval of 0 disables heartbeats.
func (w *Writer[T]) SendHeartbeats(interval time.Duration, heartbeat T, responseBytes int) (stop func()) {
	return repeat(interval/2, func() (time.Duration, bool) {
		w.mu.Lock()
		silence := time.Since(w.wroteAt)
		w.mu.Unlock()
		if silence < interval/2 {
			return interval/2 - silence, true
		}
		return interval / 2, w.Send(heartbeat, responseBytes)
	})
}

// SendHeartbeats ensures that something is written in every interval, until stop is called or send returns false. An interval of 0 disables
// heartbeats. The caller sets wrote on every write, and send queues one heartbeat.
//
// Deprecated: Use Writer.SendHeartbeats, which leaves a margin.
func SendHeartbeats(interval time.Duration, wrote *atomic.Bool, send func() bool) (stop func()) {
	return repeat(interval/2, func() (time.Duration, bool) { return interval / 2, wrote.Swap(false) || send() })
}

// repeat calls step after the first delay, unless that is 0, and then after each delay that step returns. It uses a timer, because an alarm
// can block the connection's goroutine.
func repeat(first time.Duration, step func() (next time.Duration, again bool)) (stop func()) {
	if first == 0 {
		return func() {}
	}
	var mu sync.Mutex
	var timer *time.Timer
	mu.Lock()
	defer mu.Unlock()
	timer = time.AfterFunc(first, func() {
		mu.Lock()
		defer mu.Unlock()
		if timer == nil {
			return
		}
		if next, again := step(); again {
			timer.Reset(next)
		}
	})
	return func() {
		mu.Lock()
		defer mu.Unlock()
		timer.Stop()
		timer = nil
	}
}
