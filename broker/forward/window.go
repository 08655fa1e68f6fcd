package forward

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/wait"
)

// entry is a message that has been received and not yet confirmed.
type entry struct {
	Message
	order       int64 // arrival order
	counted     bool  // the source has counted a failed delivery of this message
	settled     bool  // already removed from the source
	unsendable  bool  // Rewrite failed
	attempts    int
	interrupted int // number of destination failures while this message was in flight
}

// isolated reports whether the message must be sent alone. A message that was in flight during two destination failures may be causing
// them. If it were sent along with others, each retry could duplicate those other messages.
func (e *entry) isolated() bool { return e.interrupted >= 2 }

func byOrder(a, b *entry) int { return cmp.Compare(a.order, b.order) }

// hasDeliveryCount reports whether m is a redelivery that carries a delivery count, so more requeues could hit a delivery limit.
func hasDeliveryCount(m *Message) bool {
	if !m.Redelivered || m.AMQP10 {
		return m.Redelivered
	}
	for flag, value := range wire.PropertyValues(m.Properties) {
		if flag == wire.HasHeaders {
			_, found := wire.LookupTable(value, "x-delivery-count")
			return found
		}
	}
	return false
}

// window tracks unconfirmed messages. Each is either waiting to be sent, in flight, or held after a refusal.
type window struct {
	waiting  []*entry          // to be sent, oldest first
	inFlight map[uint64]*entry // by the destination's sequence number
	held     []*entry          // refused by the destination; waiting for the next retry
	bytes    int
}

func (w *window) len() int { return len(w.waiting) + len(w.inFlight) + len(w.held) }

// canSend reports whether the first waiting message can be sent alongside the in-flight messages.
func (w *window) canSend() bool {
	if len(w.waiting) == 0 || len(w.inFlight) == 0 {
		return len(w.waiting) > 0
	}
	if len(w.inFlight) == 1 {
		for _, e := range w.inFlight {
			if e.isolated() {
				return false
			}
		}
	}
	return !w.waiting[0].isolated()
}

// send marks the first waiting message as in flight.
func (w *window) send(seq uint64) *entry {
	e := w.waiting[0]
	w.waiting[0], w.waiting = nil, w.waiting[1:]
	w.inFlight[seq] = e
	e.attempts++
	return e
}

// retry queues the held messages for resending.
func (w *window) retry() {
	w.held = slices.DeleteFunc(w.held, func(e *entry) bool {
		if !e.unsendable {
			w.waiting = append(w.waiting, e)
		}
		return !e.unsendable
	})
	slices.SortFunc(w.waiting, byOrder)
}

// interrupt queues the in-flight messages for resending after a reconnect.
func (w *window) interrupt() {
	for _, e := range w.inFlight {
		e.interrupted++
		w.waiting = append(w.waiting, e)
	}
	clear(w.inFlight)
	slices.SortFunc(w.waiting, byOrder)
}

// anyCounted reports whether the source has counted a failed delivery of any message.
func (w *window) anyCounted() bool {
	all := slices.Concat(w.waiting, w.held, slices.Collect(maps.Values(w.inFlight)))
	return slices.ContainsFunc(all, func(e *entry) bool { return e.counted })
}

// abandon drops the unsent and refused messages after the source has failed, because the source will redeliver them. If probe is set, one
// refused message is kept. Retrying that message shows when the destination accepts messages again.
func (w *window) abandon(probe bool) {
	forget := func(e *entry) bool {
		if e.settled && !e.unsendable {
			return false
		}
		if probe && (e.attempts > 0 || e.unsendable) {
			probe = false
			return false
		}
		w.bytes -= e.size()
		return true
	}
	w.waiting = slices.DeleteFunc(w.waiting, forget)
	w.held = slices.DeleteFunc(w.held, forget)
}

// budgetShare limits a window to 1/budgetShare of the memory budget, so that a blocked link leaves memory for other links.
const budgetShare = 32

// maxBytes returns the byte limit for unconfirmed messages. Run stops receiving at this limit.
func (c *Config) maxBytes() int {
	limit := cmp.Or(c.MaxBytes, defaultMaxBytes)
	if c.Memory != nil {
		limit = min(limit, int(c.Memory.Status().Limit/budgetShare)+1)
	}
	return limit
}

// receiveCharged reads a batch from the source, and charges it to the memory budget. The charge does not block, because the source's
// connection has already waited for memory. Each read waits for requestBatch, so that a link with a full window does not hold an extra
// batch.
func (f *forwarder) receiveCharged(ctx context.Context) ([]Message, error) {
	if !wait.On(ctx, f.demand) {
		return nil, context.Cause(ctx)
	}
	messages, err := f.source.Receive(ctx)
	f.memory.Charge(int64(totalSize(messages)))
	return messages, err
}

// requestBatch lets receiveCharged read one batch. It does nothing if a requested batch has not arrived yet.
func (f *forwarder) requestBatch() {
	if !f.requested {
		f.requested = true
		f.demand <- struct{}{}
	}
}

// releaseMemory releases the memory of the messages that have left the window.
func (f *forwarder) releaseMemory() {
	if f.charged != f.window.bytes {
		f.memory.Release(int64(f.charged - f.window.bytes))
		f.charged = f.window.bytes
	}
}

func totalSize(messages []Message) (bytes int) {
	for i := range messages {
		bytes += messages[i].size()
	}
	return bytes
}
