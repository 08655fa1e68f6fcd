package edge

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/overdraft"
	"github.com/warrenmq/warren/internal/budget"
)

// scarceBytes limits a session's unconfirmed bytes while the node's memory budget is exhausted.
const scarceBytes = 2 * batchBytes

// publishMemory charges uncommitted batches to the node's memory budget.
//
// Publishing must continue when the budget is exhausted, because only publishing frees received messages and transactions. In that state,
// each session may still have scarceBytes in flight. Larger messages and transactions may exceed the budget, one at a time.
type publishMemory struct{ gate overdraft.Gate }

// reservation is the memory of one batch or commit.
type reservation struct {
	bytes   int
	endTurn func() // ends the overdraft turn and releases the reservations on other nodes; nil if there is neither
}

func newPublishMemory(m *budget.Budget) publishMemory { return publishMemory{overdraft.NewGate(m)} }

// charge unconditionally charges n bytes to the budget, and reports whether they fit.
func (m *publishMemory) charge(n int) (fits bool) { return m.gate.Charge(n) }

// reserve waits until n bytes may be allocated on this node.
func (m *publishMemory) reserve(ctx context.Context, n int) (reservation, error) {
	if n <= scarceBytes {
		m.charge(n)
		return reservation{bytes: n}, nil
	}
	resume := confirm.WaitOf(ctx).PauseTimeouts()
	defer resume()
	endTurn, err := m.gate.Reserve(ctx, n)
	if err != nil {
		return reservation{}, err
	}
	m.gate.AwaitRoom(ctx, n)
	return reservation{n, endTurn}, nil
}

func (m *publishMemory) release(r reservation) { m.gate.Release(r.bytes, r.endTurn) }

// reserveMessage is like Edge.reserve, and reports the wait to the publisher's connection. It must run on the publisher's goroutine.
func (e *Edge) reserveMessage(ctx context.Context, n int, t Target) (reservation, error) {
	early, ok := takeEarlyReservation(ctx, n, t)
	if ok {
		return early, nil
	}
	if wait := confirm.WaitOf(ctx); wait != nil {
		wait.Memory.Begin(new(time.Now()))
		defer wait.Memory.End()
	}
	return e.reserve(ctx, n, t)
}

// endTurnsWithoutLeader lets other groups' large messages go ahead if the session has no leader. Its batches stay counted.
func (s *session) endTurnsWithoutLeader() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.link != nil && s.link != idleLink {
		return
	}
	for _, f := range slices.Concat(s.flights, s.sealed) {
		if f.memory.endTurn != nil {
			f.memory.endTurn() // the second call, when the batch is released, does nothing
		}
	}
}

// reserveCommit reserves the memory for a transaction's parts. Each target's part has its own copy of a message, so the parts together can
// be much larger than the transaction. If the total is large, the returned runner handles one part at a time, so memory is reserved only
// for the largest part.
func (e *Edge) reserveCommit(ctx context.Context, messages []queue.Routed) (reservation, partRunner, error) {
	sizes, counted := make(map[Target]int), make(map[Target]bool)
	total, largest := 0, 0
	for i := range messages {
		size := messageBytes(&messages[i].Message)
		clear(counted)
		for _, id := range messages[i].Queues {
			if t, ok := e.target(id); ok && !counted[t] { // ignore a deleted queue here; it will abort the commit later
				counted[t] = true
				sizes[t] += size
				total, largest = total+size, max(largest, sizes[t])
			}
		}
	}
	if !e.isLarge(total) {
		r, err := e.publishing.reserve(ctx, total)
		return r, eachPart, err
	}
	r, err := e.reserve(ctx, largest, slices.Collect(maps.Keys(sizes))...)
	return r, eachPartInTurn, err
}
