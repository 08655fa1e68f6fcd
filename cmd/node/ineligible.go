package node

import "sync"

// reason is why this node is ineligible to lead queue groups. Several can apply at once, and
// each is cleared independently.
type reason uint8

const (
	maintenance reason = 1 << iota
	diskAlarm
	shuttingDown
	diskStalled
)

// ineligibility holds the reasons why this node must not lead queue groups.
type ineligibility struct {
	mu      sync.Mutex
	reasons reason
}

// set adds or removes a reason, and reports to yield whether any remains. The lock keeps those calls in order.
func (r *ineligibility) set(one reason, holds bool, yield func(bool)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if holds {
		r.reasons |= one
	} else {
		r.reasons &^= one
	}
	yield(r.reasons != 0)
}

func (r *ineligibility) is(one reason) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.reasons&one != 0
}

// setIneligible adds or removes a reason. The host declines leadership while any reason remains.
func (n *Node) setIneligible(one reason, holds bool) { n.ineligible.set(one, holds, n.host.Yield) }
