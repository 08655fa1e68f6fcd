package meta

import (
	"sync"
)

// queueName identifies the destination of a binding.
type queueName struct{ vhost, name string }

// pendingBinds tracks the queues that this process's uncommitted bind commands refer to. Such a command can be applied before a deletion
// that was announced after the command was sent.
type pendingBinds struct {
	mu       sync.Mutex // taken after the locks of fsm
	inFlight map[queueName]int
}

func newPendingBinds() *pendingBinds {
	return &pendingBinds{inFlight: make(map[queueName]int)}
}

func (p *pendingBinds) begin(q queueName) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.inFlight[q]++
}

func (p *pendingBinds) end(q queueName) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.inFlight[q]--
	if p.inFlight[q] == 0 {
		delete(p.inFlight, q)
	}
}

// mayApply reports whether a bind to q can still be applied.
func (p *pendingBinds) mayApply(q queueName) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.inFlight[q] > 0
}
