// Package nodestate tracks whether a node is eligible for leadership. It also tracks the state flags exchanged between nodes.
package nodestate

import "sync"

// Reason is a condition that makes this node ineligible to lead queue groups. Several reasons can apply at once, and each is cleared
// independently.
type Reason uint8

// The reasons for ineligibility.
const (
	Maintenance Reason = 1 << iota
	DiskAlarm
	ShuttingDown
	DiskStalled
)

// Ineligibility holds the reasons why this node must not lead queue groups.
type Ineligibility struct {
	yield   func(bool)
	mu      sync.Mutex // held during the callback, to keep the calls in order
	reasons Reason
}

// NewIneligibility returns an Ineligibility with no reasons set. Every call to Set invokes yield, with true if the node is now ineligible
// to lead.
func NewIneligibility(yield func(bool)) *Ineligibility { return &Ineligibility{yield: yield} }

// Set adds or removes a reason why this node must not lead queue groups.
func (i *Ineligibility) Set(r Reason, applies bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if applies {
		i.reasons |= r
	} else {
		i.reasons &^= r
	}
	i.yield(i.reasons != 0)
}

// Is reports whether any of the reasons in r applies.
func (i *Ineligibility) Is(r Reason) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.reasons&r != 0
}
