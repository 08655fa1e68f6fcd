package edge

import (
	"cmp"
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

// earlyReservation is memory that a publisher acquires before it calls Publish. It implements confirm.Reservation and
// confirm.Transferable.
type earlyReservation struct {
	e      *Edge
	target Target
	size   int
	held   reservation // zero before the memory is acquired, and after it is taken over or released
}

var _ confirm.Transferable = (*earlyReservation)(nil)

// NewReservation returns a reservation for publishing m, which the caller must acquire. It returns nil if Publish never waits for memory
// for m. The reservation covers only the first target, because each target gets its own copy of m, and all copies together may exceed the
// node's memory.
func (e *Edge) NewReservation(to []queue.ID, m *queue.Message) confirm.Reservation {
	size := messageBytes(m)
	if size <= scarceBytes {
		return nil
	}
	for _, id := range to {
		if t, ok := e.route(id); ok {
			return &earlyReservation{e: e, target: t, size: size}
		}
	}
	return nil
}

func (r *earlyReservation) TryAcquire() bool {
	acquired := !r.e.isLarge(r.size) && r.e.publishing.gate.TryReserve(r.size)
	if acquired {
		r.held.bytes = r.size
	}
	return acquired
}

func (r *earlyReservation) Acquire(ctx context.Context) (err error) {
	r.held, err = r.e.reserve(ctx, r.size, r.target)
	return err
}

func (r *earlyReservation) Memory() *confirm.Memory { return &confirm.Memory{Reservation: r} }

func (r *earlyReservation) Release() {
	r.e.publishing.release(r.held)
	r.held = reservation{}
}

// takeEarlyReservation takes over the memory for a message of n bytes to t. If the memory was reserved for another size or target, it is
// released, so that the publish does not wait for its own turn to overdraw the budget.
func takeEarlyReservation(memory *confirm.Memory, n int, t Target) (taken reservation, ok bool) {
	if memory == nil {
		return reservation{}, false
	}
	r, ok := memory.Reservation.(*earlyReservation)
	if !ok {
		return reservation{}, false
	}
	if r.held.bytes != n || r.target != t {
		r.Release()
		return reservation{}, false
	}
	taken, r.held = r.held, reservation{}
	return taken, true
}

// reserveMessage is like Edge.reserve, and reports the wait to the publisher's connection. It must run on the publisher's goroutine.
func (e *Edge) reserveMessage(ctx context.Context, early *confirm.Memory, n int, t Target) (reservation, error) {
	if taken, ok := takeEarlyReservation(cmp.Or(early, memoryInContext(ctx)), n, t); ok {
		return taken, nil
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
