package core

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/queue"
)

// Reserver lets a caller acquire the Publisher's memory for a large message, so that the publish itself does not wait for that memory.
type Reserver interface {
	// NewReservation returns nil if the message needs no reservation.
	NewReservation(to []queue.ID, m *queue.Message) confirm.Reservation
}

// checkMemory reports whether the message may be published now. If not, it starts a goroutine that waits for the message's memory.
//
// A connection without consumers has no acknowledgements to read. It waits in Publish instead, so that its further messages stay in the
// socket and take no memory.
func (w *Waiter) checkMemory(to []queue.ID, p *Publication) bool {
	c := w.s.c
	if w.memory != nil || c.cfg.Reserver == nil || p.Transactional {
		return true
	}
	memory := c.cfg.Reserver.NewReservation(to, &p.Message)
	if memory == nil || !c.hasSubscribers() {
		return true
	}
	acquired := memory.TryAcquire()
	if !acquired {
		// The message has passed these checks. Repeating them after the wait would charge its quotas twice.
		w.capacity, w.admission = new(pendingWait), new(pendingWait)
		w.start(func(ctx context.Context) error {
			c.flow.memory.Mark(new(time.Now()))
			defer c.flow.memory.End()
			return memory.Acquire(ctx)
		})
	}
	w.memory = memory
	return acquired
}

// AwaitsMemory reports whether the current message has only its memory left to wait for.
func (w *Waiter) AwaitsMemory() bool { return w.memory != nil }

// releaseMemory releases the current message's reservation. If a goroutine is still acquiring it, the release follows when that
// goroutine has finished.
func (w *Waiter) releaseMemory() {
	memory, latest := w.memory, w.latest
	w.memory = nil
	switch {
	case memory == nil:
	case latest.running():
		go func() {
			<-latest.done
			memory.Release()
		}()
	default:
		memory.Release()
	}
}

func (c *Client) hasSubscribers() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.subscribers) > 0
}
