package core

import "github.com/warrenmq/warren/broker/leader"

// The methods in this file are for a Consumer with ConsumeOptions.ExplicitCredit. After Start, they may be called from
// any goroutine, including from the Sink and from their own callbacks. The callbacks follow the same rules as Sink
// methods, and never run after the consumer has ended.

// AddCredit lets the Sink receive n more deliveries. A negative n revokes credit. In-flight deliveries still arrive, so the credit may
// become negative.
func (k *Consumer) AddCredit(n int) {
	k.mu.Lock()
	k.credit += n
	k.mu.Unlock()
	k.refill()
}

// Drain uses up the consumer's credit. Once no credit is left or the queue has no more messages for the consumer, it revokes any remaining
// credit and reports it to done as unused. done is called once, after the last delivery.
func (k *Consumer) Drain(done func(unused int, ready uint64)) {
	k.sub.Drain(false, func(ev leader.Drained) {
		k.notify(func() {
			k.mu.Lock()
			k.granted -= ev.Unused
			// The leader may have ended the drain only because it ran out of credit, with messages still in the queue. If this node has
			// granted more credit since (for example, a refund for discarded messages), drain again to use that credit too.
			again := ev.Unused == 0 && k.credit > 0 && k.granted > 0
			unused := max(k.credit, 0)
			if !again {
				k.credit -= unused
			}
			k.mu.Unlock()
			k.refill()
			if again {
				k.Drain(done)
			} else {
				done(unused, ev.Ready)
			}
		})
	})
}

// CountReady passes the number of ready messages to done. It first waits for deliveries as Drain does, but keeps the unused credit.
func (k *Consumer) CountReady(done func(ready uint64)) {
	k.sub.Drain(true, func(ev leader.Drained) { k.notify(func() { done(ev.Ready) }) })
}

// WatchActive registers a callback. It is called when the consumer gains or loses the role of single active consumer.
func (k *Consumer) WatchActive(changed func(active bool)) {
	k.sub.WatchActive(func(active bool) { k.notify(func() { changed(active) }) })
}

// Active is false while another consumer is the queue's single active consumer.
func (k *Consumer) Active() bool { return k.sub.Active() }

// notify calls f unless the consumer has ended. The call is serialized with the calls to the sink.
func (k *Consumer) notify(f func()) {
	k.events.Lock()
	defer k.events.Unlock()
	if k.cancelErr == nil {
		f()
	}
}

// spendCredit deducts deliveries from both the consumer's credit and the credit granted to the leader.
func (k *Consumer) spendCredit(deliveries int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.credit -= deliveries
	k.granted -= deliveries
}

// syncCredit grants the consumer's credit to the queue's leader, capped so that at most MaxUnacked deliveries are unacknowledged. It sends
// while holding k.mu, so that a later drain request cannot overtake credit that k.granted already counts.
func (k *Consumer) syncCredit() {
	k.mu.Lock()
	defer k.mu.Unlock()
	want := k.credit
	if !k.NoAck {
		want = min(want, MaxUnacked-k.unacked.Len())
	}
	if more := want - k.granted; more != 0 && !k.ended {
		k.granted = want
		k.sub.Credit(more, 0)
	}
}
