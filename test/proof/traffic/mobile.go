package traffic

import (
	"context"
	"fmt"
	"sync/atomic"
)

// mobile lets a client be moved to another node.
type mobile struct {
	moves chan move
	node  atomic.Pointer[string] // address of the current node; nil while disconnected
}

type move struct {
	to   string
	done chan struct{}
}

func newMobile() *mobile { return &mobile{moves: make(chan move)} }

// Node returns the address that the client is connected to, or "".
func (m *mobile) Node() string {
	if a := m.node.Load(); a != nil {
		return *a
	}
	return ""
}

// Move reconnects the client to addr and waits for the new connection. Before disconnecting, a publisher waits for its confirms, and a
// consumer acknowledges its deliveries.
func (m *mobile) Move(ctx context.Context, addr string) error {
	if m.Node() == addr {
		return nil
	}
	request := move{to: addr, done: make(chan struct{})}
	select {
	case m.moves <- request:
	case <-ctx.Done():
		return fmt.Errorf("move to %s: %w", addr, ctx.Err())
	}
	select {
	case <-request.done:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("move to %s: %w", addr, ctx.Err())
	}
}
