package sim

import (
	"slices"
	"sync"
	"time"
)

// recoveryTime is the time allowed for the cluster to recover after a fault ends.
const recoveryTime = 8 * time.Second

// outages records the periods affected by faults. It is safe for concurrent use.
type outages struct {
	mu   sync.Mutex
	list []*outage
}

type outage struct {
	machines []*Machine
	from, to time.Time // the end time is zero while the outage lasts
}

func (o *outages) begin(machines ...*Machine) (end func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	current := &outage{machines: machines, from: time.Now()}
	o.list = append(o.list, current)
	return func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		current.to = time.Now()
	}
}

// count returns how many outages of m began before the first given time and lasted beyond the second. A nil m matches all machines.
func (o *outages) count(m *Machine, beganBefore, lastedBeyond time.Time) (n int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, p := range o.list {
		affected := m == nil || slices.Contains(p.machines, m)
		if affected && p.from.Before(beganBefore) && (p.to.IsZero() || p.to.After(lastedBeyond)) {
			n++
		}
	}
	return n
}
