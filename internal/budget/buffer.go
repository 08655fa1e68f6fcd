package budget

import (
	"container/list"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xmaps"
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
	xmaps.Put(&b.buffers.open, f, struct{}{})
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

// turn is one buffer's permission to overdraw the budget. The zero value means that no buffer has it.
type turn struct {
	finisher *Buffer
	checks   int // checks since the turn began

	// These fields detect a client that never repays its overdraft because its messages or transactions overlap.
	peak            int64 // the largest size of the finisher's transactions during the turn
	releasedBytes   int64 // bytes that the finisher has released since that peak
	checksSincePeak int
}

// record notes a change of the finisher's need.
func (t *turn) record(before, now Need) {
	t.releasedBytes += max(before.total()-now.total(), 0)
	if now.Transactions > t.peak {
		t.peak, t.releasedBytes, t.checksSincePeak = now.Transactions, 0, 0
	}
}

// overlaps reports whether the finisher keeps starting new work instead of repaying its overdraft. Two signs are required: its transactions
// have not exceeded their peak for transactionTimeout, and it has since released over twice as much as it now holds.
func (t *turn) overlaps() bool {
	return t.checksSincePeak >= int(transactionTimeout/checkInterval) && t.releasedBytes > 2*t.finisher.need.total()
}

func (n Need) total() int64 { return n.Partial + n.Transactions + n.Blocked }

func (f *Buffer) overdraft() int64 { return f.receiving.overdraft + f.transactions.overdraft }

// passTurn starts the next turn if the current overdraft is repaid, or if the current turn is long and the total overdraft is small.
func (b *Budget) passTurn() {
	s := &b.buffers
	if f := s.interrupted.finisher; f != nil && f.overdraft() == 0 {
		s.interrupted = turn{}
	}
	if s.finisher != nil && (s.finisher.overdraft() == 0 || (s.checks >= turnChecks && s.overdraft <= b.smallOverdraft())) {
		s.turn = turn{}
	}
	if s.finisher != nil {
		return
	}
	if resumed := s.interrupted; resumed.finisher != nil {
		s.interrupted = turn{}
		b.startTurn(resumed)
	} else if f := s.nextFinisher(); f != nil {
		b.startTurn(turn{finisher: f})
	}
}

// lendTurn interrupts a long turn so that one buffer of another virtual host can finish. The current finisher may be waiting for something
// that should delay only its own virtual host, such as a quota. The two overdrafts add up, so lendTurn does nothing if the existing
// overdraft is large.
func (b *Budget) lendTurn() {
	s := &b.buffers
	if s.finisher == nil || s.interrupted.finisher != nil || s.checks < turnChecks || s.overdraft > 2*b.smallOverdraft() {
		return
	}
	if f := s.nextFinisher(); f != nil && f.receiving.vhost != s.finisherVHost {
		s.interrupted = s.turn
		b.startTurn(turn{finisher: f})
	}
}

// startTurn makes t the current turn, and grants the request of its finisher.
func (b *Budget) startTurn(t turn) {
	f := t.finisher
	b.buffers.turn, b.buffers.finisherVHost = t, f.receiving.vhost
	if f.request == nil || f.need.Blocked > 0 {
		return
	}
	a := &f.receiving
	if f.request.account == f.transactions.Account {
		a = &f.transactions
	}
	a.overdraw(f.request.bytes)
	b.finish(f.request, nil)
	b.grantWaiting()
}

// nextFinisher returns the buffer that has waited longest, or nil. It prefers the virtual hosts that did not have the last turn.
func (s *buffers) nextFinisher() (oldest *Buffer) {
	for e := s.waiting.Front(); e != nil; e = e.Next() {
		switch f := e.Value.(*Buffer); {
		case f.need.Blocked > 0:
		case f.receiving.vhost != s.finisherVHost:
			return f
		case oldest == nil:
			oldest = f
		}
	}
	return oldest
}

// While any buffer is waiting, the budget checks once per second for stalled clients. A client holding memory must send 1/progressShare of
// its buffer's size within the timeout. The timeout runs only while the node is waiting for that client's data.
const (
	checkInterval = time.Second
	progressShare = 16

	partialTimeout     = 10 * time.Second // for a client with a partial message
	transactionTimeout = 30 * time.Second // for a finisher that has only open transactions

	// turnChecks is the length of a finisher's turn, in checks. The turn lasts longer if the total overdraft exceeds smallOverdraft.
	turnChecks = 2
)

// SetReading records whether the node is waiting for data from the client. It does nothing on a nil Buffer.
func (f *Buffer) SetReading(reading bool) {
	if f != nil {
		f.reading.Store(reading)
	}
}

// Progress records that n more bytes of a message or a transaction have arrived. It does nothing on a nil Buffer.
func (f *Buffer) Progress(n int64) {
	if f != nil {
		f.progress.Add(n)
	}
}

func (f *Buffer) resetProgress() {
	f.progress.Store(0)
	f.slowChecks = 0
}

func (b *Budget) scheduleCheck() {
	if !b.buffers.checking {
		b.buffers.checking = true
		time.AfterFunc(checkInterval, b.checkBuffers)
	}
}

// checkBuffers prevents a slow client from starving the waiting buffers.
func (b *Budget) checkBuffers() {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := &b.buffers
	s.checking = false
	s.checks++
	s.checksSincePeak++
	b.passTurn()
	waiting := map[*vhost]bool{}
	for e := s.waiting.Front(); e != nil; e = e.Next() {
		if f := e.Value.(*Buffer); f.need.Blocked == 0 {
			waiting[f.receiving.vhost] = true
		}
	}
	for f := range s.open {
		blocksTurn := f == s.finisher && len(waiting) > 0
		switch {
		case f == s.interrupted.finisher: // skip the stall checks until this buffer's turn resumes
		case blocksTurn && s.overlaps():
			s.checksSincePeak = 0
			go f.stalled()
		case f.need.Partial > 0 && (blocksTurn || waiting[f.receiving.vhost]):
			f.checkProgress(f.need.Partial, partialTimeout)
		case f.transactions.overdraft > 0 && f.need.Blocked == 0 && blocksTurn:
			f.checkProgress(f.need.Transactions, transactionTimeout)
		default:
			f.resetProgress()
		}
	}
	b.lendTurn()
	if s.waiting.Len() > 0 {
		b.scheduleCheck()
	}
}

// smallOverdraft returns the limit for the combined overdraft of former finishers.
func (b *Budget) smallOverdraft() int64 {
	if b.buffers.limit > 0 {
		return min(b.limit/8, b.buffers.limit/4)
	}
	return b.limit / 8
}

func (f *Buffer) checkProgress(size int64, timeout time.Duration) {
	switch {
	case f.progress.Load() >= size/progressShare:
		f.resetProgress()
	case f.reading.Load():
		f.slowChecks++
		if f.slowChecks >= int(timeout/checkInterval) {
			f.resetProgress()
			go f.stalled()
		}
	}
}
