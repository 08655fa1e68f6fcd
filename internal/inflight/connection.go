// Package inflight counts deliveries against the node's memory budget, from their arrival on this node until they are
// written to their client.
//
// Each consumer and each basic.get has a Holder. The edge adds arriving deliveries to the Holder, and the front end releases
// each delivery once it has written or dropped the delivery. The edge also reserves memory in a Holder when a queue's leader
// requests that. The file leader/reservation.go describes when a leader must do so.
//
// A nil Connection or Holder is unlimited. All methods are safe for concurrent use. They take only the Connection's lock
// and the budget's lock, so callers may hold any other lock.
package inflight

import (
	"math"
	"slices"
	"sync"

	"github.com/warrenmq/warren/internal/budget"
)

const (
	// connectionShare limits one connection to 1/connectionShare of the budget, or to one message if that message is larger.
	connectionShare = 8
	// provenBytes exceeds the size of a socket's kernel buffers, so a client that has been sent this much must be reading.
	provenBytes = 8 << 20
	// provenSuffix is appended to a virtual host's name to get a second pool in the budget, for clients that are known to
	// read. Those clients then do not wait behind clients that have never read anything.
	provenSuffix = "\x00reading"
)

// Connection holds the deliveries of one client connection.
type Connection struct {
	budget *budget.Budget
	vhost  string

	mu        sync.Mutex // also guards the connection's Holders
	closed    bool
	stall     stallWatch
	limit     int64                // see connectionShare
	held      int64                // total of the Holders' accounts
	requested int64                // total of the requests that wait in the budget
	sent      int64                // bytes written to the socket
	postponed []*Holder            // Holders whose request waits for the connection to get below its limit, oldest first
	holders   map[*Holder]struct{} // Holders that have an open account
}

// NewConnection returns a Connection, which the caller must close. It returns nil for a nil budget.
func NewConnection(b *budget.Budget, vhost string) *Connection {
	if b == nil {
		return nil
	}
	return &Connection{budget: b, vhost: vhost, limit: b.Status().Limit / connectionShare}
}

// NewHolder returns a Holder that belongs to no connection. The caller must finish with ReleaseAll and End.
func NewHolder(b *budget.Budget, vhost string, copies int64) *Holder {
	if b == nil {
		return nil
	}
	return (&Connection{budget: b, vhost: vhost, limit: math.MaxInt64}).Holder(copies)
}

// Holder returns a new Holder. The argument is the number of copies of each message that will be in memory at once.
func (c *Connection) Holder(copies int64) *Holder {
	if c == nil {
		return nil
	}
	return &Holder{c: c, copies: copies}
}

// Sent records that n bytes were written to the client's socket.
func (c *Connection) Sent(n int) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sent += int64(n)
}

// Close releases the memory of all Holders, and drops their requests.
func (c *Connection) Close() {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed, c.postponed = true, nil
	c.stall.stop()
	for h := range c.holders {
		h.unreserve()
		h.release(h.cost)
		h.closeAccount()
	}
}

// allows reports whether the connection's own limit allows n more bytes. Waiting requests count toward the limit only if n is large, so
// that a consumer of small messages does not wait behind a consumer of large messages.
func (c *Connection) allows(n int64) bool {
	total := c.held
	if n > budget.SmallBytes {
		total += c.requested
	}
	return total+n <= c.limit || total <= c.limit/4
}

// submitPostponed passes postponed requests to the budget, in order, while the connection's limit allows them.
func (c *Connection) submitPostponed() {
	if len(c.postponed) == 0 || c.held >= c.limit {
		return
	}
	blocked := false
	c.postponed = slices.DeleteFunc(c.postponed, func(h *Holder) bool {
		n := h.request.bytes
		if !c.allows(n) || (blocked && n > budget.SmallBytes) {
			blocked = true
			return false
		}
		h.submit()
		return true
	})
}
