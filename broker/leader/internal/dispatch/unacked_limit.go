package dispatch

// Settings.MaxUnacked needs no state of its own. The tracker knows every unacknowledged message, and a new leader delivers nothing until
// the edges have reported theirs. A settlement frees its slot at once: if it is lost in a failover, its edge resends it or has exited.

// AtUnackedLimit reports whether the queue must deliver nothing until a message is settled. That includes no-ack deliveries.
func (q *Queue) AtUnackedLimit() bool {
	return q.settings.MaxUnacked > 0 && q.msgs.DeliveredCount() >= int(q.settings.MaxUnacked)
}

// allowsDelivery reports whether the queue's limits let a consumer that has credit receive a message now.
func (q *Queue) allowsDelivery() bool { return !q.AtUnackedLimit() && q.limit.allowsDelivery() }
