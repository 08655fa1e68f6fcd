package inflight

import (
	"time"

	"github.com/warrenmq/warren/broker/internal/budget"
)

// progressBytes is the amount that a client must read between two stall checks if no delivery completes. Heartbeats alone never reach it.
const progressBytes = 16 << 10

// stallWatch detects a client that reads its socket but accepts no deliveries, for example because its AMQP 1.0 session
// window or its MQTT Receive Maximum is used up. No write is blocked then, so the write timeout does not apply.
type stallWatch struct {
	clock   *AckClock
	timeout time.Duration
	stalled func()      // nil if stalls are not watched
	timer   *time.Timer // nil unless a check is scheduled

	deadline time.Duration // when the check is due, on clock
	sent     int64         // Connection.sent when the check was scheduled
	released bool          // a delivery was released after the check was scheduled
}

// OnStall sets the function to call when the client stalls. The function must close the client's connection. A client is stalled if it
// makes no progress for the timeout while holding more than budget.SmallBytes of memory that other consumers wait for. OnStall must be
// called before the Connection is used. The timeout is measured on clock.
func (c *Connection) OnStall(clock *AckClock, timeout time.Duration, stalled func()) {
	if c != nil {
		c.stall = stallWatch{clock: clock, timeout: timeout, stalled: stalled}
	}
}

// watchStall schedules a check if one is needed. The caller holds c.mu.
func (c *Connection) watchStall() {
	w := &c.stall
	if w.stalled != nil && w.timer == nil && c.held > budget.SmallBytes {
		w.deadline, w.sent, w.released = w.clock.Now()+w.timeout, c.sent, false
		w.timer = time.AfterFunc(w.timeout, c.checkStall)
	}
}

func (c *Connection) checkStall() {
	c.mu.Lock()
	w := &c.stall
	if left := w.clock.Until(w.deadline); left > 0 && !c.closed {
		w.timer.Reset(left)
		c.mu.Unlock()
		return
	}
	stalled := !w.released && c.sent-w.sent < progressBytes && c.contendedBytes() > budget.SmallBytes
	if !stalled {
		w.timer = nil
		c.watchStall()
	}
	c.mu.Unlock()
	if stalled {
		w.stalled()
	}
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
