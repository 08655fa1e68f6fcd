package inflight

import (
	"sync"
	"time"
)

// maxPause limits one pause of an AckClock. A wait for memory can last indefinitely if an alarm or a quota blocks the messages that hold
// the memory. The timeouts must then expire, so that other consumers get the client's messages and can drain the queues.
const maxPause = 10 * time.Minute

// recheckInterval is the shortest delay that AckClock.Until returns during a pause. It keeps a timer from firing continuously.
const recheckInterval = 100 * time.Millisecond

// AckClock measures the time that a client has had to acknowledge its deliveries. It is paused while overload keeps the node from
// reading the client's socket, because the acknowledgements may already be in that socket.
type AckClock struct {
	mu       sync.Mutex
	origin   time.Time // the start of the clock, moved forward by the length of each finished pause
	pauses   int       // the number of calls of Pause that have not been resumed
	pausedAt time.Time
}

// NewAckClock returns a running clock that starts at zero.
func NewAckClock() *AckClock { return &AckClock{origin: time.Now()} }

// Now returns the time for which the clock has run.
func (c *AckClock) Now() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.now()
}

func (c *AckClock) now() time.Duration {
	if c.pauses > 0 {
		return c.pausedAt.Sub(c.origin) + max(time.Since(c.pausedAt)-maxPause, 0)
	}
	return time.Since(c.origin)
}

// Until returns how long to wait before checking a deadline again. The result is positive unless the clock has reached the deadline.
func (c *AckClock) Until(deadline time.Duration) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	left := deadline - c.now()
	if left > 0 && c.pauses > 0 {
		return max(left, recheckInterval)
	}
	return left
}

// Pause stops the clock until the matching call of Resume. Pauses may overlap.
func (c *AckClock) Pause() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pauses == 0 {
		c.pausedAt = time.Now()
	}
	c.pauses++
}

// Resume undoes one call of Pause.
func (c *AckClock) Resume() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pauses--
	if c.pauses == 0 {
		c.origin = c.origin.Add(min(time.Since(c.pausedAt), maxPause))
	}
}
