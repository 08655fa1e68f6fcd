package amqpclient

import (
	"context"
	"sync"

	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/wait"
)

// Inbox holds the deliveries or confirms that have arrived. One goroutine reads it, a batch at a time.
type Inbox[T any] struct {
	ready chan struct{}
	conn  *Conn

	mu    sync.Mutex
	items []T
	bytes int64 // size of the items, counted in the connection's backlog
	err   error
}

func newInbox[T any](c *Conn) *Inbox[T] { return &Inbox[T]{ready: make(chan struct{}, 1), conn: c} }

// Ready receives a value when Poll may have something to return.
func (b *Inbox[T]) Ready() <-chan struct{} { return b.ready }

// Poll appends the waiting items to buf, and does not block. It returns an error only when no more items will come.
func (b *Inbox[T]) Poll(buf []T) ([]T, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.err != nil {
		wait.Signal(b.ready)
	}
	if len(b.items) == 0 {
		return buf, b.err
	}
	buf = append(buf, b.items...)
	b.clear()
	return buf, nil
}

// Receive is like Poll, but waits for at least one item.
func (b *Inbox[T]) Receive(ctx context.Context, buf []T) ([]T, error) {
	for {
		if more, err := b.Poll(buf); err != nil || len(more) > len(buf) {
			return more, err
		}
		if !wait.On(ctx, b.ready) {
			return buf, context.Cause(ctx)
		}
	}
}

func (b *Inbox[T]) put(item T, bytes int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.items = append(b.items, item)
	b.bytes += int64(bytes)
	b.conn.backlog.Add(int64(bytes))
	b.conn.memory.add(bytes)
	wait.Signal(b.ready)
}

// end closes the inbox and subtracts its unread items from the connection's backlog. Socket reads pause while the backlog is too large, so
// an abandoned inbox could otherwise stall the connection.
func (b *Inbox[T]) end(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.err = err
	b.releaseBacklog()
	wait.Signal(b.ready)
}

func (b *Inbox[T]) discard() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.clear()
}

func (b *Inbox[T]) clear() {
	b.releaseBacklog()
	clear(b.items)
	b.items = b.items[:0]
}

func (b *Inbox[T]) releaseBacklog() {
	b.conn.backlog.Add(-b.bytes)
	b.conn.memory.add(-int(b.bytes))
	b.bytes = 0
	wait.Signal(b.conn.readerWake)
}

const (
	// memoryStep is the granularity of a connection's charges to the budget. The connection's total is rounded down.
	memoryStep = 32 << 10
	// assumedMessageBytes is the memory reserved for a multi-frame message, because AMQP 1.0 does not announce message sizes.
	assumedMessageBytes = 16 << 20
	// copiesPerDelivery counts a delivery and the copy that its link encodes for the destination.
	copiesPerDelivery = 2
)

// inboxMemory counts a connection's unread deliveries against the node's memory budget. A nil inboxMemory is unlimited.
type inboxMemory struct {
	account *budget.Account

	mu   sync.Mutex
	used int
}

func newInboxMemory(cfg Config) *inboxMemory {
	if cfg.Memory == nil {
		return nil
	}
	return &inboxMemory{account: cfg.Memory.Account(budget.Publishing, cfg.MemoryVHost)}
}

// reserve waits for room in the budget and then charges n bytes. It returns early if close is called.
func (m *inboxMemory) reserve(n int) {
	if m == nil {
		return
	}
	m.mu.Lock()
	missing := m.change(n)
	m.mu.Unlock()
	if missing > 0 && m.account.Acquire(context.Background(), missing) != nil {
		return // the connection is closing, and drops its deliveries
	}
	m.addAcquired(n, missing)
}

// add changes the used bytes by n without waiting.
func (m *inboxMemory) add(n int) {
	if m != nil {
		m.addAcquired(n, 0)
	}
}

func (m *inboxMemory) addAcquired(n int, acquired int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if rest := m.change(n) - acquired; rest != 0 {
		m.account.Charge(rest)
	}
	m.used += n
}

// change returns the amount to charge to the account when m.used grows by n. The caller holds mu.
func (m *inboxMemory) change(n int) int64 {
	return int64((m.used+n)/memoryStep-m.used/memoryStep) * memoryStep * copiesPerDelivery
}

func (m *inboxMemory) close() {
	if m != nil {
		m.account.Close()
	}
}
