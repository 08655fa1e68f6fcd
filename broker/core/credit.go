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

// Drain calls done once, when the credit is used up or the queue has no more messages for the consumer. The call follows the last delivery.
// Any remaining credit is revoked and reported as unused.
func (k *Consumer) Drain(done func(unused int, ready uint64)) {
	k.sub.Drain(false, func(ev leader.Drained) {
		k.notify(func() {
			k.mu.Lock()
			k.granted -= ev.Unused
			// If the leader used up its credit, the queue may still have messages. Drain again if this node has granted more credit in the
			// meantime, for example as a refund for discarded messages.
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

// CountReady is like Drain, but does not revoke unused credit.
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

// spendCredit records deliveries to the sink.
func (k *Consumer) spendCredit(deliveries int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.credit -= deliveries
	k.granted -= deliveries
}

// syncCredit forwards the consumer's credit to the leader, up to the MaxUnacked limit. It holds k.mu while sending, so that credit counted
// in k.granted always reaches the leader before a later drain request does.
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
