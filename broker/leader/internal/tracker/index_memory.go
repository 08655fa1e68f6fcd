package tracker

import "github.com/warrenmq/warren/internal/budget"

// indexMemory charges the budget for a dispatcher's index that grows with the backlog.
type indexMemory struct {
	account *budget.Account // nil while bytes is 0
	bytes   int64
}

// indexStep is the unit of the charges, so that a small index never takes the budget's lock.
const indexStep = 16 << 10

// ChargeIndex records the size of the dispatcher's index.
func (q *Queue) ChargeIndex(bytes int64) {
	m := &q.indexMemory
	if bytes -= bytes % indexStep; bytes == m.bytes {
		return
	}
	if m.bytes == 0 {
		m.account = q.env.Memory.Account(budget.Queued, q.settings.VHost)
	}
	m.account.Set(bytes)
	if m.bytes = bytes; bytes == 0 {
		m.account.Close()
		m.account = nil
	}
}

// IndexMayGrow reports whether the budget could hold the index twice. The margin keeps a backlog from making declarations fail.
func (q *Queue) IndexMayGrow() bool {
	return q.indexMemory.account.Fits(q.indexMemory.bytes)
}
