package edge

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/quota"
	"github.com/warrenmq/warren/cluster/internal/overdraft"
)

// scarceBytes is a session's limit for unconfirmed bytes while the node's memory budget has no room for its batches.
const scarceBytes = 2 * batchBytes

// publishMemory counts batches against the node's memory budget until they are committed.
//
// Publishing is what releases the memory of received messages and transactions, so it must continue when the budget is used
// up. Each session then keeps scarceBytes in flight, and larger messages and commits take turns to overdraw the budget.
type publishMemory struct{ gate overdraft.Gate }

// reservation is the memory of one batch or commit.
type reservation struct {
	bytes   int
	endTurn func() // ends a turn to overdraw the budget and the reservations on other nodes; nil if there is neither
}

func newPublishMemory(m *quota.Memory) publishMemory { return publishMemory{overdraft.NewGate(m)} }

// charge counts n bytes without waiting, and reports whether the budget had room for them.
func (m *publishMemory) charge(n int) (fits bool) { return m.gate.Charge(n) }

// reserve waits until n bytes may be allocated on this node.
func (m *publishMemory) reserve(ctx context.Context, n int) (reservation, error) {
	if n <= scarceBytes {
		m.charge(n)
		return reservation{bytes: n}, nil
	}
	endTurn, err := m.gate.Reserve(ctx, n)
	if err != nil {
		return reservation{}, err
	}
	return reservation{n, endTurn}, nil
}

func (m *publishMemory) release(r reservation) { m.gate.Release(r.bytes, r.endTurn) }

// reserveMessage is like Edge.reserve, and reports the wait to the publisher's connection. It must run on the publisher's goroutine.
func (e *Edge) reserveMessage(ctx context.Context, n int, t Target) (reservation, error) {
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

// reserveCommit reserves the memory for a transaction's parts. Each target's part has its own copy of a message, so the parts
// together can be much larger than the transaction. If they are large, only the largest part is reserved, and the returned
// runner handles one part at a time.
func (e *Edge) reserveCommit(ctx context.Context, messages []queue.Routed) (reservation, partRunner, error) {
	sizes, counted := make(map[Target]int), make(map[Target]bool)
	total, largest := 0, 0
	for i := range messages {
		size := messageBytes(&messages[i].Message)
		clear(counted)
		for _, id := range messages[i].Queues {
			if t, ok := e.target(id); ok && !counted[t] { // a deleted queue aborts the commit later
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
