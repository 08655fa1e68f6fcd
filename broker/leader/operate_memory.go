package leader

import "github.com/warrenmq/warren/internal/budget"

// moveMemory charges the messages that one operation is moving to the node's budget. Like dead-lettered messages, they count as
// budget.Publishing.
type moveMemory struct {
	account *budget.Account // nil until the first message is read
	short   bool            // the next message did not fit, so the operation has paused
	waiting bool            // the budget will resume the operation
}

// reserve takes memory for one more message. If that fails, the message must stay in its queue. The operation then resumes when a message
// in flight has its result. If no message is in flight, it resumes when the budget has granted the memory.
func (o *operation) reserve(vhost string, size int) bool {
	m := &o.memory
	if m.account == nil {
		m.account = o.e.cfg.Memory.Account(budget.Publishing, vhost)
		o.e.moves[m] = struct{}{}
	}
	missing := int64(o.bytes+size) - m.account.Held()
	switch {
	case missing <= 0: // the memory was granted during a pause
	case o.inFlight > 0:
		m.short = !m.account.TryAcquire(missing)
	default:
		m.account.Set(0) // operations that held memory while waiting could deadlock
		m.waiting = !m.account.Request(int64(size), func() { o.e.loop.Post(o.advance) })
		m.short = m.waiting
	}
	return !m.short
}

// releaseUnused returns the memory that no message in flight needs.
func (o *operation) releaseUnused() {
	if !o.memory.waiting { // during a wait, the account may already hold the grant for the next message
		o.memory.account.Set(int64(o.bytes))
	}
}

func (o *operation) closeMemory() {
	o.memory.account.Close()
	delete(o.e.moves, &o.memory)
}
