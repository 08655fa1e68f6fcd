// Package budget divides a node's memory among everything that clients can make the node hold.
//
// Each holder, such as a connection, has an Account. The accounts of one use and one virtual host form a pool. A request
// is granted if it leaves enough memory free, and the more the pool and its virtual host already hold, the more must stay
// free. One pool can therefore take about half of the free memory, and the rest remains for other uses and virtual hosts.
//
// Three rules keep traffic moving when memory is short:
//
//   - Accounts that stay within SmallBytes need less free memory, and do not wait behind larger requests.
//   - Each pool can always hold SmallBytes.
//   - In each use, one account at a time may overdraw the budget, if no account of its pool holds more than SmallBytes.
//     A message that is larger than the free memory therefore passes too.
//
// An account that waits while it holds more than SmallBytes can deadlock with others that do the same. Acquire a whole
// message at once, make sure that the held memory is released regardless of the wait, or use a Buffer.
//
// A nil Budget is unlimited, and its accounts are nil. All methods are safe for concurrent use. They take no lock other
// than the budget's own, so callers may hold any lock.
package budget

import (
	"container/list"
	"sync"
)

// SmallBytes is the most that an account can hold and still have precedence over larger accounts.
const SmallBytes = 256 << 10

// Budget is the memory budget of one node.
type Budget struct {
	mu        sync.Mutex
	limit     int64
	traffic   int64 // total bytes of the traffic uses
	longLived int64 // total bytes of the other uses
	uses      [numUses]Usage
	overdrawn [numUses]*Account // the account that has overdrawn the budget for each use, or nil
	vhosts    map[string]*vhost
	waiting   list.List // the *waitQueue values that have requests, least recently served first
	buffers   buffers
}

// vhost holds the pools of a virtual host. It exists while the virtual host has open accounts.
type vhost struct {
	name     string
	accounts int
	traffic  int64
	pools    [numUses]pool
}

// pool is the total of a virtual host's accounts for one use.
type pool struct {
	held          int64
	largeAccounts int // number of accounts that hold more than SmallBytes
	small, large  waitQueue
}

// New returns a budget of limit bytes.
func New(limit int64) *Budget {
	b := &Budget{limit: limit, vhosts: map[string]*vhost{}}
	for u := range numUses {
		b.uses[u].Use = u
	}
	return b
}

// SetLimit changes the limit. Accounts keep the memory that they hold.
func (b *Budget) SetLimit(limit int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.limit = limit
	b.grantWaiting()
}

// Usage is the state of one use.
type Usage struct {
	Use      Use
	Bytes    int64
	Waiting  int    // requests that are waiting now
	Waits    uint64 // requests that had to wait, since the node started
	Refusals uint64 // long-lived objects that did not fit, since the node started
}

// Status is the state of a budget at one instant.
type Status struct {
	Limit int64
	Uses  [numUses]Usage // indexed by Use
}

// Status returns the current state. A nil Budget returns the zero Status.
func (b *Budget) Status() Status {
	if b == nil {
		return Status{}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return Status{Limit: b.limit, Uses: b.uses}
}

// free returns the bytes that traffic can still use, which is negative if the budget is overdrawn. Traffic always has a
// quarter of the limit, because consumers must be able to drain a node that is full of long-lived data.
func (b *Budget) free() int64 { return max(b.limit-b.longLived, b.limit/4) - b.traffic }

// take adds n bytes to an account if the rules in the package comment allow it.
func (b *Budget) take(a *Account, n int64) bool {
	if !b.hasRoom(a, n) {
		if a.staysSmall(n) || a.pool().largeAccounts > 0 || b.overdrawn[a.use] != nil {
			return false
		}
		b.overdrawn[a.use] = a
	}
	b.add(a, n)
	return true
}

// hasRoom reports whether an account can take n bytes without overdrawing the budget.
func (b *Budget) hasRoom(a *Account, n int64) bool {
	p := a.pool()
	mustStayFree := a.vhost.traffic/8 + p.held
	if a.staysSmall(n) {
		mustStayFree = a.vhost.traffic/8 + p.held/4
	}
	return (b.free()-n >= mustStayFree && !b.exceedsBufferLimit(a, n)) || p.held+n <= SmallBytes || b.admitsBlocked(a, n)
}

// add changes an account and all totals by n bytes, which may be negative.
func (b *Budget) add(a *Account, n int64) {
	p := a.pool()
	wasSmall, isSmall := a.staysSmall(0), a.staysSmall(n)
	switch {
	case wasSmall && !isSmall:
		p.largeAccounts++
	case isSmall && !wasSmall:
		p.largeAccounts--
	}
	a.held += n
	p.held += n
	b.uses[a.use].Bytes += n
	if a.use.isTraffic() {
		a.vhost.traffic += n
		b.traffic += n
	} else {
		b.longLived += n
	}
	if isSmall && b.overdrawn[a.use] == a {
		b.overdrawn[a.use] = nil
	}
}
