package core

import "github.com/warrenmq/warren/internal/budget"

const (
	// heldGetBytes is the memory for one unacknowledged message from a get. Each such message has its own subscription.
	heldGetBytes = 2 << 10
	// freeGets is the number of unacknowledged gets that a session may hold even if the memory budget is exhausted.
	freeGets = 8
)

// HeldGets charges a session's unacknowledged messages from gets to the memory budget. The zero value is ready.
// Only the client's goroutine may use it.
type HeldGets struct {
	broker  *Broker
	account *budget.Account // nil until the first message
	count   int
}

// Check returns an error if the session may not get another message. It does not wait for acknowledgements to free memory, because most
// clients cannot acknowledge anything while their get is pending.
func (g *HeldGets) Check(noAck bool) error {
	if noAck || g.count < freeGets || g.recordsAreFew() {
		return nil
	}
	fits := g.account.TryAcquire(heldGetBytes)
	if !fits {
		return errorf(PreconditionFailed,
			"%v: the channel holds %d unacknowledged messages from basic.get; get fewer at a time, or use a consumer", budget.ErrFull, g.count)
	}
	g.account.Release(heldGetBytes) // this was only a probe; Add charges the memory if the get returns a message
	return nil
}

// recordsAreFew reports whether the node's unacknowledged messages use too little memory to justify refusing a get. A refusal closes the
// channel, so it must not happen just because other work has briefly exhausted the budget.
func (g *HeldGets) recordsAreFew() bool {
	status := g.broker.cfg.Memory.Status()
	// Gets have their own share, so that consumers without a prefetch limit cannot make an ordinary batch of gets fail.
	few := g.count*heldGetBytes < budget.SmallBytes || g.broker.heldGets.Load()*heldGetBytes < status.Limit/8
	return few && status.Uses[budget.Unacked].Bytes <= status.Limit/4*3 // the consumers of a single virtual host cannot reach this ceiling
}

// Add charges the memory of a message that the session now holds.
func (g *HeldGets) Add(s *Session) {
	if g.account == nil {
		g.broker = s.c.b
		g.account = s.c.cfg.Memory.Account(budget.Unacked, s.vhost())
	}
	g.count++
	g.broker.heldGets.Add(1)
	g.account.Charge(heldGetBytes)
}

// Remove releases the memory of a settled message.
func (g *HeldGets) Remove() {
	if g.count == 0 { // Close has already released the message
		return
	}
	g.count--
	g.broker.heldGets.Add(-1)
	g.account.Release(heldGetBytes)
}

// Close releases the memory of all messages.
func (g *HeldGets) Close() {
	if g.count > 0 {
		g.broker.heldGets.Add(-int64(g.count))
		g.count = 0
	}
	g.account.Close()
}
