package budget

import (
	"container/list"
	"sync/atomic"

	"github.com/warrenmq/warren/internal/wait"
)

// Buffer is the memory of one client's partial messages and open transactions. This memory can be released only after more input arrives,
// which needs more memory. With plain accounts, clients could fill the budget and then wait for each other forever.
//
// To prevent that, one buffer at a time, the finisher, may overdraw the budget by any amount. The next waiting buffer becomes the finisher
// when that overdraft is released. The caller must limit the size of each buffer.
//
// Only one goroutine at a time may wait for the buffer.
type Buffer struct {
	budget  *Budget
	ready   chan struct{}
	stalled func()

	reading  atomic.Bool  // the node is waiting for data from the client
	progress atomic.Int64 // bytes that have arrived since slowChecks was reset

	// Budget.mu guards these fields.
	receiving, transactions bufferAccount
	need                    Need
	request                 *request      // nil unless the buffer is waiting
	place                   *list.Element // position in buffers.waiting
	slowChecks              int           // number of checks during which the node was waiting for the client
}

// bufferAccount is the part of a Buffer that belongs to one use.
type bufferAccount struct {
	*Account
	overdraft int64 // bytes acquired while the buffer was the finisher, and still held
}

// Need is the number of bytes that a Buffer must hold.
type Need struct {
	Partial      int64 // messages that the client is still sending
	Transactions int64
	// Blocked counts complete messages that wait for a queue, an alarm or a quota. More input would not release them, so a
	// buffer with blocked messages gets no overdraft. However, the acknowledgements that unblock the messages may still be
	// unread. Such a buffer therefore waits only at the limit of LimitBuffers, and not for free memory.
	Blocked int64
}

// buffers is the state that a budget's buffers share. Budget.mu guards it.
type buffers struct {
	limit     int64 // combined limit for Receiving and Transactions; 0 means unlimited
	open      map[*Buffer]struct{}
	waiting   list.List // the waiting *Buffer values, oldest first
	overdraft int64     // total of all buffers

	turn                 // the current turn
	interrupted   turn   // a turn that continues after the current one; see lendTurn
	finisherVHost *vhost // the virtual host of the latest finisher
	checking      bool   // a call of checkBuffers is scheduled
}

// LimitBuffers sets a combined limit of n bytes for Receiving and Transactions. A large request waits if it would exceed the limit.
func (b *Budget) LimitBuffers(n int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.buffers.limit = n
	b.grantWaiting()
}

func (b *Budget) exceedsBufferLimit(a *Account, n int64) bool {
	limited := b.buffers.limit > 0 && (a.use == Receiving || a.use == Transactions) && !a.staysSmall(n)
	return limited && b.uses[Receiving].Bytes+b.uses[Transactions].Bytes+n > b.buffers.limit
}

// admitsBlocked reports whether an account has blocked messages, and n more bytes stay within the limit of LimitBuffers.
func (b *Budget) admitsBlocked(a *Account, n int64) bool {
	return a.blocked && b.uses[Receiving].Bytes+b.uses[Transactions].Bytes+n <= b.buffers.limit
}

// Buffer opens a buffer. The caller must close it, and b must not be nil. If the client stops sending while other clients wait for its
// memory, the callback runs on a new goroutine and must disconnect the client.
func (b *Budget) Buffer(vhostName string, stalled func()) *Buffer {
	f := &Buffer{budget: b, ready: make(chan struct{}, 1), stalled: stalled}
	f.receiving.Account, f.transactions.Account = b.Account(Receiving, vhostName), b.Account(Transactions, vhostName)
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.buffers.open == nil {
		b.buffers.open = map[*Buffer]struct{}{}
	}
	b.buffers.open[f] = struct{}{}
	return f
}

// Resize acquires or releases memory to match need, and reports whether it succeeded. If not, the caller must wait for Ready and call
// Resize again.
func (f *Buffer) Resize(need Need) bool {
	b := f.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	if f.receiving.closed {
		return true
	}
	if b.buffers.finisher == f {
		b.buffers.record(f.need, need)
	}
	f.need, f.receiving.blocked = need, need.Blocked > 0
	if need == (Need{}) {
		f.resetProgress()
	}
	// A message that moves into a transaction stays counted as Receiving until Transactions has room for it.
	complete := f.resize(&f.transactions, need.Transactions) && f.resize(&f.receiving, need.Partial+need.Blocked)
	if b.admitsBlocked(f.receiving.Account, 0) {
		f.receiving.addOverdraft(-f.receiving.overdraft) // these bytes no longer need the turn
	}
	b.passTurn()
	return complete
}

// Ready receives a value when Resize should be called again.
func (f *Buffer) Ready() <-chan struct{} { return f.ready }

// Close releases the buffer's memory.
func (f *Buffer) Close() {
	f.Resize(Need{})
	f.receiving.Close()
	f.transactions.Close()
	f.budget.mu.Lock()
	defer f.budget.mu.Unlock()
	delete(f.budget.buffers.open, f)
}

// resize tries to set an account to n bytes. If memory is short, it enqueues a request for the missing bytes and returns false.
func (f *Buffer) resize(a *bufferAccount, n int64) bool {
	b, missing := f.budget, n-a.held
	mayOverdraw := b.buffers.finisher == f && f.need.Blocked == 0
	if r := f.request; r != nil && (r.account == a.Account || missing > 0) {
		if r.account == a.Account && missing > 0 && missing <= r.bytes && !mayOverdraw {
			return false // the request keeps its place in the queue
		}
		b.finish(r, ErrClosed)
		b.grantWaiting()
	}
	switch {
	case missing <= 0:
		a.addOverdraft(max(missing, -a.overdraft))
		a.set(n)
	case a.tryAcquire(missing):
	case mayOverdraw:
		a.overdraw(missing)
	default:
		f.request = &request{account: a.Account, bytes: missing, done: f.endWait}
		f.place = b.buffers.waiting.PushBack(f)
		b.beginWait(f.request)
		b.scheduleCheck()
		return false
	}
	return true
}

func (f *Buffer) endWait(error) {
	f.budget.buffers.waiting.Remove(f.place)
	f.request, f.place = nil, nil
	wait.Signal(f.ready)
}

func (a *bufferAccount) overdraw(n int64) {
	a.addOverdraft(n)
	a.budget.add(a.Account, n)
}

func (a *bufferAccount) addOverdraft(n int64) {
	a.overdraft += n
	a.budget.buffers.overdraft += n
}
