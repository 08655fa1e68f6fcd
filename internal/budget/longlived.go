package budget

import (
	"errors"
	"fmt"
)

// ErrFull means that a long-lived object does not fit in the budget.
var ErrFull = errors.New("not enough memory")

// CheckFit checks whether n more bytes of long-lived data fit in the budget. If not, the error matches ErrFull. It reserves no memory.
func (a *Account) CheckFit(n int64) error {
	if a == nil {
		return nil
	}
	b := a.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	if a.use == Connections && b.uses[Connections].Bytes+n <= b.limit/8 {
		return nil // always admit some connections, so that clients can drain and delete queues
	}
	used := b.longLived - b.uses[Caches].Bytes
	if used+n <= a.ceiling(n) {
		return nil
	}
	b.uses[a.use].Refusals++
	return fmt.Errorf("%w: definitions, connections and queues use %d of this node's %d MiB memory budget; remove unused ones or add memory",
		ErrFull, used>>20, b.limit>>20)
}

// ceiling returns the limit on total long-lived memory that applies to this request for n bytes. The last eighth of the budget is reserved
// for virtual hosts with low usage, and for the channels and consumers of open connections.
func (a *Account) ceiling(n int64) int64 {
	limit := a.budget.limit
	established := a.use == Connections && a.held > 0 && a.staysSmall(n)
	switch {
	case established || a.pool().held+n <= limit/32:
		return limit
	case a.use == Connections:
		return limit / 8 * 7
	default:
		return limit / 4 * 3
	}
}
