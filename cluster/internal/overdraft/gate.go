// Package overdraft limits the memory of messages on their way into the replicated logs.
//
// A message's memory is released only once the message is stored, so storing must continue when the node's memory budget is exhausted. Work
// that does not fit therefore waits for its turn to overdraw the budget, rather than for free memory.
package overdraft

import (
	"context"
	"sync"
	"time"

	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// TurnTimeout limits a turn to overdraw, so that an unresponsive node or a leaderless group does not block the other groups.
	TurnTimeout = 5 * time.Second
	// slowBytesPerSecond extends the turn for data that would take longer than TurnTimeout at this rate.
	slowBytesPerSecond = 4 << 20
)

// Gate limits the memory of one stage of storing a message, such as publishing or replication. A stage keeps its turn to overdraw until the
// later stages finish, so stages that shared a Gate would block each other.
type Gate struct {
	memory  *budget.Budget
	account *budget.Account
	turn    chan struct{} // holds a value while the turn is taken
}

// NewGate returns a gate that counts its memory as publishing. With a nil budget, the gate admits everything at once.
func NewGate(m *budget.Budget) Gate {
	return Gate{memory: m, account: m.Account(budget.Publishing, ""), turn: make(chan struct{}, 1)}
}

// Charge counts n bytes without waiting, and reports whether the budget had room for them.
func (g Gate) Charge(n int) (fits bool) {
	if n == 0 || g.account.TryAcquireFree(int64(n)) {
		return true
	}
	g.account.Charge(int64(n))
	return false
}

// TryReserve counts n bytes if the budget has room for them, and reports whether it had.
func (g Gate) TryReserve(n int) bool { return g.account.TryAcquireFree(int64(n)) }

// Reserve waits until n bytes may be allocated, and counts them. If they overdraw the budget, endTurn is not nil, and the
// caller must pass it to Release.
func (g Gate) Reserve(ctx context.Context, n int) (endTurn func(), err error) {
	if g.account.TryAcquireFree(int64(n)) {
		return nil, nil
	}
	if !wait.Send(ctx, g.turn, struct{}{}) {
		return nil, ctx.Err()
	}
	end := sync.OnceFunc(func() { <-g.turn })
	fits := g.Charge(n)
	if fits {
		end()
		return nil, nil
	}
	g.MakeRoom(n)
	timer := time.AfterFunc(max(TurnTimeout, time.Duration(n/slowBytesPerSecond)*time.Second), end)
	return func() {
		timer.Stop()
		end()
	}, nil
}

// Release returns n bytes, and then calls endTurn unless it is nil.
func (g Gate) Release(n int, endTurn func()) {
	g.account.Release(int64(n))
	if endTurn != nil {
		endTurn()
	}
}

// Held returns the bytes that are counted now.
func (g Gate) Held() int64 { return g.account.Held() }
