package amqp091

import (
	"errors"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/unacked"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/broker/consume"
)

// consumer is the state created by one basic.consume. It implements consume.Sink. All its unexported methods except credit require the
// outbox lock.
type consumer struct {
	*core.Subscriber
	subscription
	gated bool // set for a no-ack consumer that must pause while the channel is at its global prefetch limit

	// Used only by the writer.
	buffered               int64 // cost of the deliveries that are completely encoded, but not yet written
	written                int64 // bytes sent to the client but not yet returned to the queue's leader as credit
	delivered, redelivered int   // counts not yet added to the statistics
	intercepted            bool  // whether deliveries must pass through Intercept; cached for the duration of one write

	// Guarded by the outbox.
	pool      *pool             // nil for no-ack, stream and browse consumers, which do not use the global prefetch
	granted   int               // message credit currently granted to the queue's leader
	waiting   []leader.Delivery // deliveries buffered until consume-ok is sent or the paused channel resumes
	stopped   bool              // whether the byte credit was withdrawn to pause deliveries
	started   bool              // consume-ok is sent
	returning int               // number of requeues in progress for messages that never reached the client
	refusing  bool              // set once a delivery is requeued unsent; to keep the order, later ones are requeued too until the credit runs out
	grouped   bool              // the queue has message groups, so a paused channel buffers deliveries; requeuing them could break the order
	cancelled bool              // the broker has canceled the consumer
	timedOut  bool              // whether an acknowledgement timeout caused the cancellation
}

var _ consume.Sink = (*consumer)(nil)

// Deliver sends as many messages to the client as the channel's limits allow. It requeues the rest as undelivered.
func (k *consumer) Deliver(ds []leader.Delivery) {
	o := k.ch.out
	var unseen []queue.Range
	var bytes int64
	now := k.ch.c.clock()
	o.mu.Lock()
	if o.ended || k.ch.shut {
		o.mu.Unlock()
		k.Memory.Release(leader.TotalCost(ds))
		return // the pending release of the subscription will requeue these messages
	}
	for i := range ds {
		switch {
		case k.ended && (k.NoAck || k.sub == nil): // ignore the delivery, because the subscription is about to end
			k.Memory.Release(ds[i].Cost())
		case k.ended, k.refusing, k.full() && len(k.waiting) == 0 && k.flowing():
			k.refusing = true
			fallthrough
		case k.ch.paused && k.started && k.pool != nil && !k.grouped && len(k.waiting) == 0:
			unseen = unacked.AppendSeq(unseen, ds[i].Seq)
			bytes += ds[i].Cost()
			k.granted--
		case !k.flowing() || len(k.waiting) > 0:
			k.waiting = append(k.waiting, ds[i])
		default:
			k.put(&ds[i], now)
		}
	}
	if unseen != nil {
		k.returning++
	}
	more := k.topUp()
	gates := k.ch.updateGates()
	wake := o.needsWake()
	o.mu.Unlock()
	give(gates) // pause or resume the no-ack consumers first, before the client can see this delivery and react to it
	o.wakeWriter(wake)
	if unseen != nil {
		k.sub.Settle(leader.Unseen, unseen)
		o.mu.Lock()
		k.returning--
		more = k.topUp() // grant credit after the requeue, so that newer messages cannot overtake the requeued ones
		o.mu.Unlock()
	}
	k.Memory.Release(bytes)
	k.credit(more, bytes)
}

func (*consumer) Overtaken(uint64, bool) {}

// flowing reports whether deliveries may be sent now: consume-ok has been sent and the channel is not paused.
func (k *consumer) flowing() bool { return k.started && !k.ch.paused }

// full reports whether k is subject to a global prefetch limit that has been reached.
func (k *consumer) full() bool { return k.pool != nil && k.ch.shared.usedUp() }

// put assigns a delivery tag to d and queues d for the writer goroutine.
func (k *consumer) put(d *leader.Delivery, now int64) {
	ch := k.ch
	ch.tag++
	if !k.NoAck {
		k.granted--
		if k.pool != nil {
			ch.shared.unacked++
		}
		k.track(d.Seq, now)
	}
	ch.out.items = append(ch.out.items, item{to: k, tag: ch.tag, delivery: *d})
}

// sendWaiting sends the buffered deliveries up to the global prefetch limit. The caller must requeue the rest with channel.returnUnseen.
func (k *consumer) sendWaiting() (unseen []queue.Range, bytes int64) {
	if !k.flowing() {
		return nil, 0
	}
	now := k.ch.c.clock()
	for i := range k.waiting {
		d := &k.waiting[i]
		if k.refusing || k.full() {
			unseen = unacked.AppendSeq(unseen, d.Seq)
			bytes += d.Cost()
			k.granted--
			k.refusing = true
			continue
		}
		k.put(d, now)
	}
	k.waiting = nil
	k.Memory.Release(bytes)
	if unseen != nil {
		k.returning++
	}
	return unseen, bytes
}

// room returns the message credit allowed by the consumer's own prefetch limit.
func (k *consumer) room() int { return k.Credit(k.unacked) }

// target returns the message credit that the prefetch limits allow k, assuming that k is the channel's only consumer on its queue.
func (k *consumer) target() int {
	if k.pool != nil && k.ch.shared.limit > 0 {
		return min(k.room(), k.pool.free())
	}
	return k.room()
}

// topUp computes additional message credit, which the caller must send to the queue's leader. Under a global prefetch limit, the credit may
// go to another of the channel's consumers on the same queue. No credit is granted during a requeue, because newer messages could overtake
// the requeued ones.
func (k *consumer) topUp() grant {
	if k.NoAck || k.ended {
		return grant{}
	}
	if k.pool != nil && k.ch.shared.limit > 0 && len(k.pool.members) > 1 {
		return k.pool.topUp()
	}
	if k.sub == nil || k.returning > 0 || (k.refusing && k.granted > 0) {
		return grant{}
	}
	k.refusing = false
	want := k.target()
	more := want - k.granted
	if more <= 0 || (want == core.OpenCredit && more < core.OpenCredit/2) {
		return grant{}
	}
	k.granted += more
	return grant{to: k, messages: more}
}

// credit sends credit to the queue's leader: the given bytes for k, and g's message credit, which may be for another consumer.
func (k *consumer) credit(g grant, bytes int64) {
	messages := 0
	switch {
	case g.to == k:
		messages = g.messages
	case g.to != nil:
		g.to.sub.Credit(g.messages, 0)
	}
	if messages != 0 || bytes != 0 {
		k.sub.Credit(messages, bytes)
	}
}

// Cancelled ends the consumer from the broker's side.
func (k *consumer) Cancelled(reason error) {
	ch, o := k.ch, k.ch.out
	o.mu.Lock()
	if o.ended || ch.shut || k.ended {
		o.mu.Unlock()
		return
	}
	if errors.Is(reason, leader.ErrFilterWithGroups) {
		// The leader has requeued the consumer's unacknowledged messages. A client that got basic.cancel would assume that it still held
		// them, so close the channel instead. Only the reader goroutine may close a channel, so fire the ack timer to wake that goroutine.
		ch.failure = protocolError(wire.PreconditionFailed, "%v: queue '%s' now has x-group-key or x-fair-key", reason, k.Queue.Name)
		now := ch.c.clock()
		ch.c.setAckTimer(now, now)
		o.mu.Unlock()
		return
	}
	k.cancelled = true
	var grants []grant
	if k.started {
		k.end()
		k.notifyCancelled()
		ch.cancelled = append(ch.cancelled, &k.subscription)
		grants = k.redistribute()
	}
	o.unlockAndWake()
	give(grants)
}

// redistribute transfers k's share of the global prefetch to the channel's other consumers on the same queue.
func (k *consumer) redistribute() (grants []grant) {
	if k.pool == nil || k.ch.shared.limit == 0 {
		return nil
	}
	for _, other := range k.pool.members {
		if g := other.topUp(); g.to != nil {
			grants = append(grants, g)
		}
	}
	return grants
}

// end removes the consumer from its channel. The channel keeps the unacknowledged messages.
func (k *consumer) end() {
	k.ended = true
	k.dropWaiting()
	delete(k.ch.consumers, k.Tag)
	k.Unlist()
	if k.pool != nil {
		k.pool.remove(k)
	}
}

// dropWaiting drops the buffered deliveries.
func (k *consumer) dropWaiting() {
	k.Memory.Release(leader.TotalCost(k.waiting))
	k.waiting = nil
}

// notifyCancelled sends basic.cancel if the client has the consumer_cancel_notify capability.
func (k *consumer) notifyCancelled() {
	if k.ch.c.cancelNotify {
		k.ch.put(wire.AppendMethodFrame(nil, k.ch.id, &wire.BasicCancel{ConsumerTag: k.Tag, NoWait: true}))
	}
}
