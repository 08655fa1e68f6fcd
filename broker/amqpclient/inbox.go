package amqpclient

import (
	"context"
	"sync"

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
		select {
		case <-b.ready:
		case <-ctx.Done():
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
