package edge

import (
	"context"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/quota"
)

const (
	// scarceBytes is a session's limit for unconfirmed bytes while the node's memory budget has no room for its batches.
	scarceBytes = 2 * batchBytes
	// overdraftTimeout ends a turn to overdraw the budget, so that a group without a leader does not block the other groups.
	overdraftTimeout = 5 * time.Second
)

// publishMemory counts batches against the node's memory budget until they are committed.
//
// Publishing is what releases the memory of received messages and transactions, so it must continue when the budget is used
// up. Each session then keeps scarceBytes in flight, and larger messages and commits take turns to overdraw the budget.
type publishMemory struct {
	account *quota.MemoryAccount
	turn    chan struct{} // holds a value while a reservation has the turn to overdraw
}

// reservation is the memory of one batch or commit.
type reservation struct {
	bytes   int
	endTurn func() // nil unless the reservation has overdrawn the budget
}

func newPublishMemory(m *quota.Memory) publishMemory {
	return publishMemory{account: m.Account(quota.MemoryPublishing, ""), turn: make(chan struct{}, 1)}
}

// charge counts n bytes without waiting, and reports whether the budget had room for them.
func (m *publishMemory) charge(n int) (fits bool) {
	if n == 0 || m.account.TryAcquire(int64(n)) {
		return true
	}
	m.account.Charge(int64(n))
	return false
}

// reserve waits until n bytes may be allocated.
func (m *publishMemory) reserve(ctx context.Context, n int) (reservation, error) {
	if n <= scarceBytes {
		m.charge(n)
		return reservation{bytes: n}, nil
	}
	if m.account.TryAcquire(int64(n)) {
		return reservation{bytes: n}, nil
	}
	select {
	case m.turn <- struct{}{}:
	case <-ctx.Done():
		return reservation{}, ctx.Err()
	}
	if m.charge(n) {
		<-m.turn
		return reservation{bytes: n}, nil
	}
	end := sync.OnceFunc(func() { <-m.turn })
	timer := time.AfterFunc(overdraftTimeout, end)
	return reservation{bytes: n, endTurn: func() {
		timer.Stop()
		end()
	}}, nil
}

// reserveMessage is like reserve, and reports the wait to the publisher's connection. It must run on the publisher's goroutine.
func (m *publishMemory) reserveMessage(ctx context.Context, n int) (reservation, error) {
	if wait := confirm.WaitOf(ctx); wait != nil {
		wait.Memory.Begin(new(time.Now()))
		defer wait.Memory.End()
	}
	return m.reserve(ctx, n)
}

func (m *publishMemory) release(r reservation) {
	m.account.Release(int64(r.bytes))
	if r.endTurn != nil {
		r.endTurn()
	}
}

// commitBytes returns the size of a transaction's batches, which have one copy of each message for each of its targets.
func (e *Edge) commitBytes(tx Transaction) (bytes int) {
	targets := make(map[Target]bool)
	for i := range tx.Messages {
		m := &tx.Messages[i]
		clear(targets)
		for _, id := range m.Queues {
			t, _ := e.target(id) // a deleted queue aborts the commit later
			targets[t] = true
		}
		bytes += len(targets) * messageBytes(&m.Message)
	}
	return bytes
}
