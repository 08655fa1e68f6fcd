package inflight

import (
	"time"

	"github.com/warrenmq/warren/internal/budget"
)

const (
	// progressBytes is the amount that a client must read to make progress if no delivery completes. Heartbeats alone never reach it.
	progressBytes = 16 << 10
	// stallChecks is the number of checks within one timeout. The last check disconnects the client, and the earlier ones reclaim its memory.
	stallChecks = 6
)

// stallWatch detects a client that reads its socket but accepts no deliveries, for example because its AMQP 1.0 session
// window or its MQTT Receive Maximum is used up. No write is blocked then, so the write timeout does not apply.
type stallWatch struct {
	clock   *AckClock
	timeout time.Duration
	stalled func()      // nil if stalls are not watched
	timer   *time.Timer // nil unless a check is scheduled

	nextFailure  time.Duration // the earliest time on clock at which another check can fail
	sent         int64         // Connection.sent when the client last made progress
	released     bool          // a delivery was released after the check was scheduled
	failedChecks int           // checks since the client's last progress at which other consumers waited for its memory
}

// OnStall sets the function to call when the client stalls. The function must close the client's connection. A client is stalled if it
// makes no progress for the timeout while holding more than budget.SmallBytes of memory that other consumers wait for. OnStall must be
// called before the Connection is used. The timeout is measured on clock.
func (c *Connection) OnStall(clock *AckClock, timeout time.Duration, stalled func()) {
	if c != nil {
		c.stall = stallWatch{clock: clock, timeout: timeout, stalled: stalled}
	}
}

// OnReclaim sets the function that requeues the Holder's unsent deliveries. It is called, with no lock held, when the client accepts no
// deliveries and other consumers wait for their memory. It must not block, and it is called again if the memory is not released.
func (h *Holder) OnReclaim(reclaim func()) {
	if h == nil {
		return
	}
	h.c.mu.Lock()
	defer h.c.mu.Unlock()
	h.reclaim = reclaim
}

// watchStall schedules a check if one is needed. The caller holds c.mu.
func (c *Connection) watchStall() {
	w := &c.stall
	if w.stalled != nil && w.timer == nil && c.held > budget.SmallBytes {
		w.sent, w.released, w.failedChecks = c.sent, false, 0
		w.nextFailure = w.clock.Now() + w.timeout/stallChecks
		w.timer = time.AfterFunc(w.timeout/stallChecks, func() {
			for _, action := range c.checkStall() {
				action()
			}
		})
	}
}

// checkStall schedules the next check, and returns the callbacks to run without the lock.
func (c *Connection) checkStall() (actions []func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	w := &c.stall
	if w.released || c.sent-w.sent >= progressBytes || c.held <= budget.SmallBytes {
		w.timer = nil
		c.watchStall()
		return nil
	}
	if c.contendedBytes() > budget.SmallBytes {
		if now := w.clock.Now(); now >= w.nextFailure { // while the clock is paused, memory is still reclaimed, but no check fails
			w.failedChecks++
			w.nextFailure = now + w.timeout/stallChecks
		}
		if w.failedChecks == stallChecks {
			return []func(){w.stalled}
		}
		for h := range c.holders {
			if h.reclaim != nil && h.bytes > 0 {
				actions = append(actions, h.reclaim)
			}
		}
	}
	w.timer.Reset(w.timeout / stallChecks)
	return actions
}

// contendedBytes returns the amount of c's delivery memory that other consumers are waiting for. The caller holds c.mu.
func (c *Connection) contendedBytes() (bytes int64) {
	for h := range c.holders {
		if h.account.Contended() {
			bytes += h.bytes
		}
	}
	return bytes
}

func (w *stallWatch) stop() {
	if w.timer != nil {
		w.timer.Stop()
	}
}
