package amqpclient

import (
	"context"
	"sync"

	"github.com/warrenmq/warren/broker/internal/budget"
)

const (
	// memoryStep is the unit in which a connection takes memory from the budget. Sizes are rounded down.
	memoryStep = 32 << 10
	// assumedMessageBytes is reserved for an AMQP 1.0 message of several frames, whose size is not announced.
	assumedMessageBytes = 16 << 20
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

// reserve waits until the budget has room for n more bytes or close is called, and then adds the bytes.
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

// change returns how much the account must grow if n bytes are added. The caller holds mu.
func (m *inboxMemory) change(n int) int64 {
	return int64((m.used+n)/memoryStep-m.used/memoryStep) * memoryStep
}

func (m *inboxMemory) close() {
	if m != nil {
		m.account.Close()
	}
}
