package inflight

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/xmaps"
)

const (
	// floorBytes is the memory that every Holder gets without waiting. A client that reads therefore always gets small messages.
	floorBytes = 8 << 10
	// entryBytes is the approximate memory of a delivery's entry in a front end's output queue.
	entryBytes = 256
)

// Holder is the memory of the deliveries for one consumer or one basic.get. Its methods measure deliveries by their
// cost, which is the result of leader.Delivery.Cost.
type Holder struct {
	c      *Connection
	copies int64

	account *budget.Account // charged with the sum of the fields bytes and reserved; nil while not needed
	proven  bool            // the account is in the pool for clients that are known to read
	ended   bool            // End was called, so the account is closed whenever it becomes empty

	cost     int64    // total cost of the deliveries that are not released yet
	bytes    int64    // memory of those deliveries
	reserved int64    // memory for deliveries that have not arrived yet
	request  *request // nil unless the Holder waits for a reservation

	excess    int64         // the part of bytes for which the budget had no room
	overdraft *atomic.Int64 // the counter that includes excess; see Arrive

	reclaim     func()      // see OnReclaim; may be nil
	recordsFull atomic.Bool // see SetRecordsFull
}

// request is a wait for a reservation.
type request struct {
	bytes     int64
	granted   func()
	submitted bool // the request waits in the budget, and no longer in Connection.postponed
}

// Shortage is the error of a basic.get whose message does not fit in the budget now. The message stays in its queue.
type Shortage struct{ Cost int64 }

func (s *Shortage) Error() string {
	return fmt.Sprintf("the node's memory budget for deliveries has no room for a message of %d bytes; try again later", s.Cost)
}

// Unlimited is the Holder of a consumer whose deliveries are not charged to the memory budget.
var Unlimited *Holder

// Get is a request for one message.
type Get struct {
	NoAck        bool
	Memory       *Holder   // charged for the message
	RateDeadline time.Time // how long the get may wait for its turn under the queue's delivery rate; zero: no wait
}

type holderKey struct{}

// WithHolder returns a context that carries h. It serves only released methods that have no parameter for a Holder.
func WithHolder(ctx context.Context, h *Holder) context.Context {
	if h == nil {
		return ctx
	}
	return context.WithValue(ctx, holderKey{}, h)
}

// Context returns a context that passes h to the edge's Subscribe or Get.
//
// Deprecated: Pass h as an argument, for example to the edge's Consume.
func (h *Holder) Context(ctx context.Context) context.Context { return WithHolder(ctx, h) }

// HolderOf returns the Holder of a context, or nil.
func HolderOf(ctx context.Context) *Holder {
	h, _ := ctx.Value(holderKey{}).(*Holder)
	return h
}

// Arrive charges deliveries that are already in memory, using the reservation first. If the remaining bytes do not fit in the budget, they
// are charged anyway, and are counted in overdraft until they are released.
func (h *Holder) Arrive(count int, cost int64, overdraft *atomic.Int64) {
	if h == nil {
		return
	}
	h.c.mu.Lock()
	defer h.c.mu.Unlock()
	if h.c.closed {
		return
	}
	n := cost*h.copies + int64(count)*entryBytes
	covered := min(n, h.reserved)
	if n > covered && !h.take(n-covered) {
		h.charge(n - covered)
		if h.excess == 0 {
			h.overdraft = overdraft
		}
		h.excess += n - covered
		h.overdraft.Add(n - covered)
	}
	h.reserved -= covered
	h.cost += cost
	h.bytes += n
	h.c.watchStall()
}

// Release frees the memory of deliveries that were written or dropped.
func (h *Holder) Release(cost int64) {
	if h == nil || cost == 0 {
		return
	}
	h.c.mu.Lock()
	defer h.c.mu.Unlock()
	h.release(cost)
	h.c.stall.released = true
	h.afterRelease()
}

// ReleaseAll frees the memory of all deliveries.
func (h *Holder) ReleaseAll() { h.Release(math.MaxInt64) }

// TryReserve reserves memory for deliveries without waiting. It tries the cost "most" first, and then "least". It returns the
// cost that is now reserved, or 0. An earlier reservation is kept if it is large enough, and is replaced otherwise.
func (h *Holder) TryReserve(least, most int64) int64 {
	if h == nil {
		return most
	}
	h.c.mu.Lock()
	defer h.c.mu.Unlock()
	if h.reserved >= h.bytesFor(least) {
		return (h.reserved - entryBytes) / h.copies
	}
	h.unreserve()
	defer h.afterRelease()
	if h.c.closed {
		return 0
	}
	for _, cost := range [...]int64{most, least} {
		fits := h.take(h.bytesFor(cost))
		if fits {
			h.reserved = h.bytesFor(cost)
			return cost
		}
	}
	return 0
}

// Reserve replaces the reservation, and calls granted on a new goroutine once the memory is reserved.
func (h *Holder) Reserve(cost int64, granted func()) {
	if h == nil {
		go granted()
		return
	}
	h.c.mu.Lock()
	defer h.c.mu.Unlock()
	if h.c.closed {
		return
	}
	h.unreserve()
	h.request = &request{bytes: h.bytesFor(cost), granted: granted}
	h.c.postponed = append(h.c.postponed, h)
	h.afterRelease()
}

// SetRecordsFull records whether the consumer gets no deliveries because this node has no memory for more unacknowledged messages.
func (h *Holder) SetRecordsFull(full bool) {
	if h != nil {
		h.recordsFull.Store(full)
	}
}

// Waiting reports whether the consumer waits for a reservation, or for memory for more unacknowledged messages.
func (h *Holder) Waiting() bool {
	if h == nil {
		return false
	}
	h.c.mu.Lock()
	defer h.c.mu.Unlock()
	return h.request != nil || h.recordsFull.Load()
}

// Unreserve frees the unused part of the reservation, or stops waiting for the reservation.
func (h *Holder) Unreserve() {
	if h == nil {
		return
	}
	h.c.mu.Lock()
	defer h.c.mu.Unlock()
	h.unreserve()
	h.afterRelease()
}

// End is like Unreserve, for a subscription that has ended. The deliveries that have arrived stay counted until they are
// released, because they may still be waiting for the socket. The Holder can be used for another subscription.
func (h *Holder) End() {
	if h == nil {
		return
	}
	h.c.mu.Lock()
	defer h.c.mu.Unlock()
	h.ended = true
	h.unreserve()
	h.afterRelease()
}

// The methods below require the caller to hold h.c.mu.

func (h *Holder) bytesFor(cost int64) int64 { return cost*h.copies + entryBytes }

func (h *Holder) withinFloor(n int64) bool { return h.bytes+h.reserved+n <= floorBytes }

// take adds n bytes to the account if they are available now.
func (h *Holder) take(n int64) bool {
	if h.withinFloor(n) {
		h.charge(n)
		return true
	}
	overtakes := n > budget.SmallBytes && len(h.c.postponed) > 0
	if overtakes || !h.c.allows(n) {
		return false
	}
	fits := h.openAccount().TryAcquire(n)
	if fits {
		h.c.held += n
	}
	return fits
}

// charge changes the account by n bytes, whether or not they are available.
func (h *Holder) charge(n int64) {
	if n != 0 {
		h.openAccount().Charge(n)
		h.c.held += n
	}
}

func (h *Holder) release(cost int64) {
	n := h.bytes
	if cost < h.cost { // partial release: the number of deliveries is unknown, so free memory in proportion to the cost
		n = int64(float64(h.bytes) * float64(cost) / float64(h.cost))
	}
	h.cost -= min(cost, h.cost)
	h.bytes -= n
	h.charge(-n)
	if repaid := min(n, h.excess); repaid > 0 {
		h.excess -= repaid
		h.overdraft.Add(-repaid)
	}
}

func (h *Holder) unreserve() {
	switch r := h.request; {
	case r == nil:
	case r.submitted:
		h.c.requested -= r.bytes
		h.account.Cancel() // if the budget has just granted the request, the callback in submit returns the memory
	default:
		h.c.postponed = slices.DeleteFunc(h.c.postponed, func(other *Holder) bool { return other == h })
	}
	h.charge(-h.reserved)
	h.request, h.reserved = nil, 0
}

// submit passes the Holder's request to the budget.
func (h *Holder) submit() {
	c, r, account := h.c, h.request, h.openAccount()
	r.submitted = true
	c.requested += r.bytes
	grant := func() {
		c.requested -= r.bytes
		c.held += r.bytes
		h.request, h.reserved = nil, r.bytes
		go r.granted()
	}
	atOnce := account.Request(r.bytes, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if h.request == r {
			grant()
		} else {
			account.Release(r.bytes)
		}
	})
	if atOnce {
		grant()
	}
}

// afterRelease lets waiting requests use the freed memory, and closes an account that is no longer needed.
func (h *Holder) afterRelease() {
	if h.c.closed {
		return
	}
	r := h.request
	if r != nil && h.withinFloor(r.bytes) {
		h.unreserve()
		h.charge(r.bytes)
		h.reserved = r.bytes
		go r.granted()
	}
	switch {
	case h.account == nil || h.bytes+h.reserved > 0:
	case !h.proven && h.c.sent >= provenBytes: // the client is now known to read, so move the account and any request to the pool for such clients
		h.unreserve()
		h.closeAccount()
		if r != nil {
			h.request = &request{bytes: r.bytes, granted: r.granted}
			h.c.postponed = append(h.c.postponed, h)
		}
	case h.ended && r == nil:
		h.closeAccount()
	}
	h.c.submitPostponed()
}

func (h *Holder) openAccount() *budget.Account {
	if h.account != nil {
		return h.account
	}
	c, pool := h.c, h.c.vhost
	h.proven = c.sent >= provenBytes
	if h.proven {
		pool += provenSuffix
	}
	h.account = c.budget.Account(budget.Delivering, pool)
	xmaps.Put(&c.holders, h, struct{}{})
	if !h.proven {
		h.account.AlternateTurns()
	}
	return h.account
}

func (h *Holder) closeAccount() {
	h.account.Close()
	h.account = nil
	delete(h.c.holders, h)
}
