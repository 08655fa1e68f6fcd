package leader

import (
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// Totals holds sums over the queues of an engine. In-flight settlements may make the sums inexact.
type Totals struct {
	Ready, Unacked uint64
	Bytes          uint64 // body bytes of the ready and unacknowledged messages, where known
	DeadLetters    uint64 // dead-lettered messages that have not reached their targets
	Scheduled      uint64 // messages that are not due yet
	// Oldest is the publish time of the oldest message in any non-stream queue, or zero. It is updated by Changed.
	Oldest time.Time
}

// Totals returns the sums in constant time. It does not wait for the engine.
func (e *Engine) Totals() Totals {
	var t queue.Totals
	e.cfg.Log.Locked(func(s *queue.State) { t = s.Totals() })
	away := min(uint64(max(e.trackerEnv.Away.Load(), 0)), t.Messages)
	sum := Totals{Ready: t.Messages - away, Unacked: away, Bytes: t.Bytes, DeadLetters: t.DeadLetters, Scheduled: t.Scheduled}
	if oldest := e.stats.lengths.waiting.Load(); oldest != 0 {
		sum.Oldest = time.Unix(0, oldest)
	}
	return sum
}

// Usage returns the group's storage use in bytes, for quota checks. It does not wait for the engine.
func (e *Engine) Usage() (u queue.Usage) {
	e.cfg.Log.Locked(func(s *queue.State) { u = s.Usage() })
	return u
}

// DeliveryEvents returns a counter that grows whenever the engine sends messages to a consumer. It does not wait for the engine.
func (e *Engine) DeliveryEvents() uint64 { return e.deliveryEvents.Load() }
