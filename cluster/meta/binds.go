package meta

import (
	"maps"
	"sync"
)

// queueName identifies the destination of a binding.
type queueName struct{ vhost, name string }

// pendingBinds tracks the queues that this process's uncommitted bind commands refer to. Such a command can be applied before a deletion
// that was announced after the command was sent.
type pendingBinds struct {
	mu        sync.Mutex // taken after the locks of fsm
	inFlight  map[queueName]int
	abandoned map[queueName]uint64 // upper bound of the command numbers of the queue's abandoned binds
	floor     uint64               // the session floor at which abandoned was last pruned
}

func newPendingBinds() *pendingBinds {
	return &pendingBinds{inFlight: make(map[queueName]int), abandoned: make(map[queueName]uint64)}
}

func (p *pendingBinds) begin(q queueName) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.inFlight[q]++
}

// end records the end of the wait for a bind. If the bind may have been abandoned, abandoned is at least its command number, and otherwise
// 0. floor is this process's session floor.
func (p *pendingBinds) end(q queueName, abandoned, floor uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.inFlight[q]--
	if p.inFlight[q] == 0 {
		delete(p.inFlight, q)
	}
	if floor > p.floor {
		p.floor = floor
		maps.DeleteFunc(p.abandoned, func(_ queueName, number uint64) bool { return number < floor })
	}
	if abandoned != 0 && abandoned >= p.floor {
		p.abandoned[q] = max(p.abandoned[q], abandoned)
	}
}

// mayApply reports whether a bind to q can still be applied, given this process's session floor.
func (p *pendingBinds) mayApply(q queueName, floor uint64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	number, abandoned := p.abandoned[q]
	return p.inFlight[q] > 0 || (abandoned && number >= floor)
}
