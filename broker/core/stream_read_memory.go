package core

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/inflight"
)

const (
	// A read from a stream takes maxStreamRead bytes if the budget has room, and minStreamRead otherwise. Every consumer gets the memory for
	// the smaller read without waiting.
	minStreamRead = 3 << 10
	maxStreamRead = 256 << 10
	// streamCopies counts the stored form of a chunk and its encoded form.
	streamCopies = 2
)

// errReadFull ends a read with the chunks that it has. The reader does not return it.
var errReadFull = errors.New("the memory for this read is used up")

// streamSpaces holds the buffers for reads of the full size.
var streamSpaces = sync.Pool{New: func() any { return new([maxStreamRead]byte) }}

// readMemory keeps the reads of a StreamSubscription within the memory budget.
type readMemory struct {
	holder    *inflight.Holder
	overdraft atomic.Int64 // encoded bytes that exceeded both the reservation and the budget
	buffer    queue.StreamBuffer
	space     *[maxStreamRead]byte // from streamSpaces, or nil

	reserved, used int64 // of the current read
}

func (m *readMemory) read(ctx context.Context, reader leader.StreamReader, encode func([]queue.StreamChunk) (int, error)) error {
	if m.buffer.Stalled == nil {
		m.buffer.Stalled = m.release
	}
	defer m.release()
	m.buffer.Removed = 0
	if err := m.reserve(ctx, streamCopies*minStreamRead, streamCopies*maxStreamRead); err != nil {
		return err
	}
	if m.reserved >= streamCopies*maxStreamRead {
		m.space = streamSpaces.Get().(*[maxStreamRead]byte)
		m.buffer.Reuse(m.space[:])
	}
	m.buffer.Reserve = func(bytes int) error {
		m.used += streamCopies * int64(bytes)
		switch {
		case m.used <= m.reserved:
			return nil
		case len(m.buffer.Chunks) > 0:
			return errReadFull
		}
		return m.reserve(ctx, m.used, m.used)
	}
	maxBytes := m.reserved / streamCopies * 7 / 8 // a read may exceed its limit by one entry
	if err := reader.Read(ctx, &m.buffer, int(maxBytes)); err != nil {
		return err
	}
	bytes, err := encode(m.buffer.Chunks)
	if bytes > 0 {
		m.holder.Arrive(1, int64(bytes), &m.overdraft)
	}
	return err
}

// release frees the memory of the current read.
func (m *readMemory) release() {
	m.buffer.Reuse(nil)
	if m.space != nil {
		streamSpaces.Put(m.space)
	}
	m.space, m.reserved, m.used = nil, 0, 0
	m.holder.Unreserve()
}

// reserve replaces the reservation. It holds no memory while it waits, so readers of large messages cannot deadlock.
func (m *readMemory) reserve(ctx context.Context, least, most int64) error {
	m.reserved = m.holder.TryReserve(least, most)
	if m.reserved > 0 {
		return nil
	}
	granted := make(chan struct{})
	m.holder.Reserve(least, func() { close(granted) })
	select {
	case <-granted:
		m.reserved = least
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
