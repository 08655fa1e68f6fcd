package mqtt

import (
	"bytes"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/protocol/mqtt/internal/fifo"
	"github.com/warrenmq/warren/internal/budget"
)

// The feed cannot wait for memory, because one slow client would then delay all others. It drops a QoS 0 message that does
// not fit in the node's budget.
const (
	// largeFeedBytes is the size above which a message is charged once for all its recipients. Smaller messages are charged per client, but
	// only while the client's socket is busy and its unwritten small messages total more than largeFeedBytes.
	largeFeedBytes = 16 << 10
	// feedPoolSuffix is appended to a virtual host's name to give its feed a separate pool in the budget. Otherwise any
	// consumer that waits for memory would make the feed drop messages.
	feedPoolSuffix = "\x00feed"
)

// sharedPayload is the memory of a large feed message. It is released when the last recipient has written the message.
type sharedPayload struct {
	account *budget.Account
	fits    bool
	users   atomic.Int32
}

// sharePayload tries to charge a large message to the budget. The caller must release the result. It returns nil for a small message.
func sharePayload(memory *budget.Budget, vhost string, size int64) *sharedPayload {
	if memory == nil || size <= largeFeedBytes {
		return nil
	}
	p := &sharedPayload{account: memory.Account(budget.Delivering, vhost+feedPoolSuffix)}
	p.fits = p.account.TryAcquire(size)
	p.users.Store(1)
	return p
}

func (p *sharedPayload) release() {
	if p == nil {
		return
	}
	users := p.users.Add(-1)
	if users == 0 {
		p.account.Close()
	}
}

// feedMemory is the memory of one client's unwritten feed messages. It is guarded by outbox.mu.
type feedMemory struct {
	queued, written int64 // total cost of all messages so far
	large           fifo.List[queuedPayload]
	largeBytes      int64           // total cost of the messages in large
	small           *budget.Account // nil unless small messages are charged
}

type queuedPayload struct {
	*sharedPayload
	cost int64
	end  int64 // the value that feedMemory.written has once the message is written
}

// hold charges a message queued for the client, and reports whether it fits in the budget. shared is nil for a small message.
func (m *feedMemory) hold(memory *budget.Budget, vhost string, it *item, shared *sharedPayload, busy bool) bool {
	switch {
	case shared != nil:
		if !shared.fits {
			return false
		}
		shared.users.Add(1)
		m.large.Push(queuedPayload{shared, it.cost, m.queued + it.cost})
		m.largeBytes += it.cost
	case busy && memory != nil:
		fits := m.chargeSmall(memory, vhost, m.smallBytes()+it.cost)
		if !fits {
			return false
		}
		// Copy the message, so that a slow client does not pin the shared buffer, which also holds other clients' messages.
		it.payload, it.properties = bytes.Clone(it.payload), bytes.Clone(it.properties)
	}
	m.queued += it.cost
	return true
}

func (m *feedMemory) smallBytes() int64 { return m.queued - m.written - m.largeBytes }

func (m *feedMemory) chargeSmall(memory *budget.Budget, vhost string, total int64) (fits bool) {
	if total <= largeFeedBytes {
		return true
	}
	if m.small == nil {
		m.small = memory.Account(budget.Delivering, vhost+feedPoolSuffix)
	}
	return m.small.TryAcquire(total - m.small.Held())
}

// release frees the memory of the oldest messages, which have the given total cost.
func (m *feedMemory) release(cost int64) {
	m.written = min(m.written+cost, m.queued)
	for m.large.Len() > 0 && m.large.At(0).end <= m.written {
		p := m.large.Pop()
		m.largeBytes -= p.cost
		p.release()
	}
	if m.smallBytes() > largeFeedBytes {
		m.small.Set(min(m.small.Held(), m.smallBytes()))
		return
	}
	m.small.Close()
	m.small = nil
}

func (m *feedMemory) close() { m.release(m.queued) }
