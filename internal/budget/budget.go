// Package budget limits the memory that a node holds on behalf of clients, and divides it among its holders.
//
// Each holder, such as a connection, has an Account. Accounts with the same Use and virtual host form a pool. A request
// is granted if it leaves a reserve of free memory. The required reserve grows with the usage of the pool and its virtual host.
// One pool can therefore take about half of the free memory, and the rest remains for other uses and virtual hosts.
//
// Three rules keep traffic moving when memory is low:
//
//   - An account of at most SmallBytes needs a smaller reserve, and does not wait behind larger requests.
//   - Each pool can always hold SmallBytes.
//   - For each Use, one account at a time may overdraw the budget, provided that no account in its pool exceeds SmallBytes.
//     A message can therefore pass even if it is larger than the free memory.
//
// Accounts can deadlock if they wait while holding more than SmallBytes. To avoid this, acquire a whole message at once,
// release the held memory independently of the wait, or use a Buffer.
//
// To get memory, hold a handle, acquire through it before allocating, and pass it as an argument or a field, never in a context.
// Wait with Account.Acquire, or with Account.Request on a goroutine that must not block. Use Account.Charge only for memory that is
// already allocated. The handle is an Account, unless one of these types adds the rule that keeps the wait from deadlocking:
//
//   - Buffer, for partial messages and open transactions. Call Resize, and wait for Ready.
//   - overdraft.Gate, for messages on their way into a log. Reserve waits for a turn to overdraw, not for free memory. A publisher
//     that must not block uses it through a confirm.Reservation, and passes the memory in confirm.Receipt.Memory.
//   - inflight.Holder, for a consumer's deliveries, and Allowance, for the records of its unacknowledged messages.
//
// A nil Budget is unlimited, and its accounts are nil. All methods are safe for concurrent use. They take only the
// budget's own lock, so callers may hold any other lock.
package budget

import (
	"container/list"
	"sync"
)

// SmallBytes is the maximum size of a small account. Small accounts take precedence over larger accounts.
const SmallBytes = 256 << 10

// Budget is the memory budget of one node.
type Budget struct {
	mu        sync.Mutex
	limit     int64
	traffic   int64 // total bytes held for traffic; see Use
	longLived int64 // total bytes held for long-lived data; see Use
	uses      [numUses]Usage
	overdrawn [numUses]*Account // for each Use, the account that has overdrawn the budget, or nil
	vhosts    map[string]*vhost
	waiting   list.List // nonempty *waitQueue values, least recently served first
	buffers   buffers
	shared    [numDirections]sharePool
}

// vhost holds the pools of a virtual host. It exists while the virtual host has open accounts.
type vhost struct {
	name     string
	accounts int
	traffic  int64
	pools    [numUses]pool
}

// pool sums up all accounts with the same virtual host and Use.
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
	Waits    uint64 // total number of requests that had to wait
	Refusals uint64 // total number of long-lived objects that did not fit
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

// Traffic returns the bytes that are held for messages in flight; see Use.
func (b *Budget) Traffic() uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return uint64(max(b.traffic, 0))
}

// free returns the bytes still available for traffic. The result is negative if the budget is overdrawn. Traffic gets at least a quarter of
// the limit, so that consumers can drain a node full of long-lived data.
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
