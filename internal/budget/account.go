package budget

import (
	"context"
	"errors"
	"fmt"
)

// ErrClosed means that an account was closed before its request was granted.
var ErrClosed = errors.New("the memory account is closed")

// Account tracks one holder's memory for one Use. A nil Account grants every request and tracks nothing.
type Account struct {
	budget *Budget
	vhost  *vhost
	use    Use

	// Budget.mu guards these fields.
	closed   bool
	blocked  bool // the account belongs to a Buffer that has blocked messages
	held     int64
	requests []*request
}

// Account opens an account. The caller must close it. Pass an empty vhostName if the memory belongs to no virtual host.
func (b *Budget) Account(use Use, vhostName string) *Account {
	if b == nil {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	v := b.vhosts[vhostName]
	if v == nil {
		v = &vhost{name: vhostName}
		b.vhosts[vhostName] = v
	}
	v.accounts++
	return &Account{budget: b, vhost: v, use: use}
}

// TryAcquire takes n bytes if they are available now. It never overtakes a waiting request of the same size class.
func (a *Account) TryAcquire(n int64) bool {
	if a == nil {
		return true
	}
	a.budget.mu.Lock()
	defer a.budget.mu.Unlock()
	return a.tryAcquire(n)
}

// TryAcquireFree is like TryAcquire, but never overdraws the budget. It is for callers that limit their overdraft themselves.
func (a *Account) TryAcquireFree(n int64) bool {
	if a == nil {
		return true
	}
	a.budget.mu.Lock()
	defer a.budget.mu.Unlock()
	return a.budget.hasRoom(a, n) && a.tryAcquire(n)
}

// Acquire waits until n bytes are available and takes them. On error, it takes nothing.
func (a *Account) Acquire(ctx context.Context, n int64) error {
	if a.TryAcquire(n) {
		return nil
	}
	result := make(chan error, 1)
	r := &request{account: a, bytes: n, done: func(err error) { result <- err }}
	if a.budget.submit(r) {
		return nil
	}
	stop := context.AfterFunc(ctx, func() { a.budget.withdraw(r, ctx.Err()) })
	defer stop()
	return <-result
}

// Request asks for n bytes without blocking. If they are available now, it takes them and returns true. Otherwise it returns false, and the
// callback runs on a new goroutine once the account has the bytes. Cancel and Close drop a waiting request.
func (a *Account) Request(n int64, granted func()) bool {
	if a.TryAcquire(n) {
		return true
	}
	return a.budget.submit(&request{account: a, bytes: n, done: func(err error) {
		if err == nil {
			go granted()
		}
	}})
}

// Cancel drops the account's waiting requests, and reports whether there were any.
func (a *Account) Cancel() bool {
	if a == nil {
		return false
	}
	a.budget.mu.Lock()
	defer a.budget.mu.Unlock()
	waiting := len(a.requests) > 0
	a.failRequests(context.Canceled)
	a.budget.grantWaiting()
	return waiting
}

// Charge takes n bytes even if they are not available. It is for memory that is already allocated.
func (a *Account) Charge(n int64) {
	if a == nil {
		return
	}
	a.budget.mu.Lock()
	defer a.budget.mu.Unlock()
	a.set(a.held + n)
}

// Release returns n bytes.
func (a *Account) Release(n int64) { a.Charge(-n) }

// Set charges or releases bytes so that the account holds n.
func (a *Account) Set(n int64) {
	if a == nil {
		return
	}
	a.budget.mu.Lock()
	defer a.budget.mu.Unlock()
	a.set(n)
}

// Held returns the bytes that the account holds.
func (a *Account) Held() int64 {
	if a == nil {
		return 0
	}
	a.budget.mu.Lock()
	defer a.budget.mu.Unlock()
	return a.held
}

// Close releases all bytes and drops the waiting requests. A closed account grants nothing, and ignores charges and releases.
func (a *Account) Close() {
	if a == nil {
		return
	}
	b := a.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	if a.closed {
		return
	}
	a.closed = true
	a.failRequests(ErrClosed)
	b.add(a, -a.held)
	b.grantWaiting()
	a.vhost.accounts--
	if a.vhost.accounts == 0 {
		delete(b.vhosts, a.vhost.name)
	}
}

func (a *Account) pool() *pool { return &a.vhost.pools[a.use] }

func (a *Account) staysSmall(n int64) bool { return a.held+n <= SmallBytes }

// queueFor returns the wait queue for a request of n bytes.
func (a *Account) queueFor(n int64) *waitQueue {
	if a.staysSmall(n) {
		return &a.pool().small
	}
	return &a.pool().large
}

func (a *Account) tryAcquire(n int64) bool {
	return !a.closed && a.queueFor(n).requests.Len() == 0 && a.budget.take(a, n)
}

func (a *Account) set(n int64) {
	if a.closed {
		return
	}
	change := n - a.held
	a.budget.add(a, change)
	if change < 0 {
		a.budget.promote(a)
		a.budget.grantWaiting()
	}
}

func (a *Account) failRequests(err error) {
	for len(a.requests) > 0 {
		a.budget.finish(a.requests[len(a.requests)-1], err)
	}
}

// Contended reports whether another account waits for this account's memory. That is the case if the other account is in
// the same pool, or if this account has the turn to overdraw the budget.
func (a *Account) Contended() bool {
	b := a.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	waiting := a.pool().small.requests.Len() + a.pool().large.requests.Len()
	if b.overdrawn[a.use] == a {
		waiting = b.uses[a.use].Waiting
	}
	return waiting > len(a.requests)
}

// ErrFull means that a long-lived object does not fit in the budget.
var ErrFull = errors.New("not enough memory")

// Fits is like CheckFit for data that the caller can do without, so a lack of memory does not count as a refusal.
func (a *Account) Fits(n int64) bool {
	if a == nil {
		return true
	}
	b := a.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.longLived-b.uses[Caches].Bytes+n <= a.ceiling(n)
}

// CheckFit checks whether n more bytes of long-lived data fit in the budget. If not, the error matches ErrFull. It reserves no memory.
func (a *Account) CheckFit(n int64) error {
	if a == nil {
		return nil
	}
	b := a.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	if a.use == Connections && b.uses[Connections].Bytes+n <= b.limit/8 {
		return nil // always admit some connections, so that clients can drain and delete queues
	}
	used := b.longLived - b.uses[Caches].Bytes
	if used+n <= a.ceiling(n) {
		return nil
	}
	b.uses[a.use].Refusals++
	return fmt.Errorf("%w: definitions, connections and queues use %d of this node's %d MiB memory budget; remove unused ones or add memory",
		ErrFull, used>>20, b.limit>>20)
}

// ceiling returns the limit on total long-lived memory that applies to this request for n bytes. The last eighth of the budget is reserved
// for virtual hosts with low usage, and for the channels and consumers of open connections.
func (a *Account) ceiling(n int64) int64 {
	limit := a.budget.limit
	established := a.use == Connections && a.held > 0 && a.staysSmall(n)
	switch {
	case established || a.pool().held+n <= limit/32:
		return limit
	case a.use == Connections:
		return limit / 8 * 7
	default:
		return limit / 4 * 3
	}
}
