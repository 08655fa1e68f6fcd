package streamread

import (
	"context"
	"errors"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/budget"
)

var errBufferFull = errors.New("the memory budget has no room for more chunks")

// Buffer is a queue.StreamBuffer that counts against the node's memory budget. It never waits for memory while it holds any, so buffers
// cannot deadlock each other. Its owner must empty it within a bounded time, whatever the client does.
type Buffer struct {
	queue.StreamBuffer
	account *budget.Account
	used    int // the bytes in the account
}

// NewBuffer returns an empty buffer for a stream's chunks, which the caller must close. Reads into it wait for memory until ctx ends.
func (s *Streams) NewBuffer(ctx context.Context, id queue.ID) *Buffer {
	b := &Buffer{account: s.cfg.Memory.Account(budget.Reading, s.cfg.VHostOf(id))}
	b.Reserve = func(bytes int) error {
		if b.TryUse(bytes) {
			return nil
		}
		if len(b.Chunks) > 0 {
			return errBufferFull // ends the read early
		}
		total := b.used + bytes
		b.release()
		if err := b.account.Acquire(ctx, int64(total)); err != nil {
			return err
		}
		b.used = total
		return nil
	}
	return b
}

// Used returns the number of bytes that are counted for the chunks and by TryUse.
func (b *Buffer) Used() int { return b.used }

// TryUse counts more memory, if the budget has room for it now.
func (b *Buffer) TryUse(bytes int) bool {
	fits := b.account.TryAcquire(int64(bytes))
	if fits {
		b.used += bytes
	}
	return fits
}

// Empty drops the chunks and frees their memory. It does not overwrite their data, so messages may still refer to it.
func (b *Buffer) Empty() {
	b.Reuse(nil)
	b.release()
}

func (b *Buffer) release() {
	if b.used > 0 {
		b.account.Release(int64(b.used))
		b.used = 0
	}
}

// Close frees the buffer's memory.
func (b *Buffer) Close() { b.account.Close() }

// readMemory replaces a buffer's Reserve during a read. It distinguishes the caller's errors from those of a replica. It also lets an
// attempt use memory that was reserved in advance, or by an attempt that has failed.
type readMemory struct {
	bound, caller func(int) error // the method reserve, bound once to avoid allocations, and the function that it replaces
	reserved      int             // bytes that the caller has granted
	used          int             // the part of reserved that the current attempt uses
	err           error           // the caller's refusal
}

// begin starts a read into a buffer. The caller must call end afterward.
func (m *readMemory) begin(into *queue.StreamBuffer) {
	if m.bound == nil {
		m.bound = m.reserve
	}
	*m = readMemory{bound: m.bound, caller: into.Reserve}
	into.Reserve = m.bound
}

func (m *readMemory) end(into *queue.StreamBuffer) { into.Reserve = m.caller }

func (m *readMemory) reserve(bytes int) error {
	m.used += bytes
	return m.reserveTotal(m.used)
}

// reserveTotal makes sure that the caller has granted at least the given number of bytes.
func (m *readMemory) reserveTotal(bytes int) error {
	if bytes > m.reserved && m.caller != nil && m.err == nil {
		m.err = m.caller(bytes - m.reserved)
		m.reserved = bytes
	}
	return m.err
}
