package edge

import (
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/inflight"
)

// This file is the edge's side of the protocol that leader/reservation.go describes.

// A link's window is a fraction of the node's memory budget, within these limits.
const (
	windowShare    = 128
	minWindowBytes = 256 << 10
	maxWindowBytes = 16 << 20
)

// deliveryWindow limits the bytes that a leader sends over one link without a reservation. It is guarded by attachment.mu.
type deliveryWindow struct {
	size      int64 // 0 if this node has no budget, or if the leader runs an earlier release
	received  int64 // total cost of the link's deliveries
	reported  *leader.Window
	responses []leader.Request // unsent leader.Reserved responses
}

func newDeliveryWindow(memory *budget.Budget) deliveryWindow {
	if memory == nil {
		return deliveryWindow{}
	}
	return deliveryWindow{size: min(max(memory.Status().Limit/windowShare, minWindowBytes), maxWindowBytes)}
}

// reportDue reports whether enough deliveries have arrived to send a Window update without waiting for the next ping.
func (w *deliveryWindow) reportDue() bool {
	return w.size > 0 && (w.reported == nil || w.received-w.reported.Received >= w.size/4)
}

// memoryRequests returns the Window and Reserved requests to send now. If periodic is set, it reports even a small change
// of the window.
func (a *attachment) memoryRequests(link *consumeLink, periodic bool) (requests []leader.Request) {
	a.mu.Lock()
	defer a.mu.Unlock()
	w := &link.window
	if w.size == 0 || !(periodic || w.reportDue() || len(w.responses) > 0) {
		return nil
	}
	now := leader.Window{Received: w.received, Bytes: max(w.size-a.overdraft.Load(), 0)}
	if w.reported == nil || now != *w.reported {
		w.reported, requests = new(now), append(requests, now)
	}
	requests, w.responses = append(requests, w.responses...), nil
	return requests
}

// arrived counts an event's deliveries against the window. If the subscription is still receiving, the deliveries are also charged to its
// memory. The caller holds a.mu.
func (a *attachment) arrived(sub uint64, ev leader.Event) {
	count, cost := leader.CostOf(ev)
	if s := a.subs[sub]; s != nil && s.receives() && count > 0 {
		s.memory.Arrive(count, cost, &a.overdraft)
	}
	a.link.window.received += cost
	if a.link.window.reportDue() {
		a.signal()
	}
}

func (s *subscription) receives() bool {
	return s.state == consuming || s.state == cancelling || s.state == getting
}

// reserve responds to a leader's request for memory. The caller holds a.mu.
func (a *attachment) reserve(link *consumeLink, ev leader.Reserve) {
	respond := func(bytes int64) {
		link.window.responses = append(link.window.responses, leader.Reserved{ID: ev.ID, Bytes: bytes})
		a.signal()
	}
	s := a.subs[ev.Sub]
	if s == nil {
		respond(0)
		return
	}
	if ev.Least == 0 || !s.receives() {
		s.memory.Unreserve()
		respond(0)
		return
	}
	bytes := s.memory.TryReserve(ev.Least, ev.Most)
	respond(bytes)
	switch {
	case bytes > 0:
	case s.state == getting: // fail the get; its caller waits for memory and retries
		s.gotten(leader.Got{Sub: s.id, Err: &inflight.Shortage{Cost: ev.Least}}, nil)
	default:
		s.memory.Reserve(ev.Least, func() {
			a.mu.Lock()
			defer a.mu.Unlock()
			respond(ev.Least)
		})
	}
}

// endReservations frees the memory that was reserved for a link that has broken. The caller holds a.mu.
func (a *attachment) endReservations() {
	for _, s := range a.subs {
		if s.direct == nil {
			s.memory.Unreserve()
		}
	}
}

// endMemory is called when no more deliveries will arrive for s. The caller holds a.mu.
func (s *subscription) endMemory() {
	s.memory.End()
	s.memory = nil // the front end may reuse this DeliveryMemory for another subscription
}
