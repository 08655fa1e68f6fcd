package amqpclient

import (
	"context"
	"sync"

	"github.com/warrenmq/warren/internal/budget"
)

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
