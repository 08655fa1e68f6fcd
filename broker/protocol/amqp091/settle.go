package amqp091

import (
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/unacked"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/wire"
)

// subscription is the source of a channel's deliveries: a consumer, or one basic.get.
type subscription struct {
	ch        *channel
	sub       core.Subscription
	queue     queue.ID
	queueType stats.QueueType
	consumer  *consumer // nil for basic.get

	// Guarded by the outbox.
	timeout   int64 // acknowledgement timeout in milliseconds; 0: none. Written only by the reader, which may read it without locking
	extension core.Extension
	unacked   int
	ended     bool // whether deliveries have stopped; if so, the last acknowledgement releases the subscription

	// Settlements buffered until conn.Flush. Used only by the reader.
	outcome leader.Outcome
	ranges  []queue.Range
	listed  bool // in conn.settling
}

// delivery is an unacknowledged delivery.
type delivery = unacked.Entry[subscription]

func (ch *channel) newSubscription(from *core.Source) subscription {
	return subscription{ch: ch, queue: from.Queue.ID, queueType: from.Type, timeout: from.Timeout.Milliseconds()}
}

// track records the channel's latest delivery as unacknowledged. The outbox is locked.
func (s *subscription) track(seq uint64, now int64) {
	s.unacked++
	s.ch.unacked.Add(s.ch.tag, seq, s, now)
	if s.timeout > 0 {
		s.ch.c.setAckTimer(now, now+s.timeout)
	}
}

func (ch *channel) rejectUnless(requeue bool, outcome leader.Outcome) leader.Outcome {
	switch {
	case !requeue:
		return leader.Reject
	case ch.c.client.IsMover():
		return leader.Interrupt
	}
	return outcome
}

// settle acknowledges, rejects or requeues the delivery with the given tag. The "multiple" flag includes all earlier deliveries.
func (ch *channel) settle(tag uint64, multiple bool, outcome leader.Outcome) error {
	ch.out.mu.Lock()
	defer ch.out.mu.Unlock()
	each := func(d delivery) {
		if d.Tag <= ch.tagAtTimeout {
			ch.noteLateSettlement()
		}
		if ch.tx == nil {
			ch.gather(d, outcome)
			return
		}
		ch.tx.settlements = append(ch.tx.settlements, txSettlement{d, outcome})
		ch.mode.txAcks++
	}
	if multiple && ch.unacked.TakeThrough(tag, each) {
		return nil
	}
	if d, ok := ch.unacked.Take(tag); ok {
		each(d)
		return nil
	}
	return protocolError(wire.PreconditionFailed, "unknown delivery tag %d", tag)
}

// recover requeues all unacknowledged messages. It does so even for requeue=false, which asks for redelivery to the original consumer. The
// messages keep their queue positions, so that consumer can receive them again, but so can any other.
func (ch *channel) recover() {
	ch.out.mu.Lock()
	ch.unacked.TakeThrough(0, func(d delivery) { ch.gather(d, leader.Requeue) })
	ch.out.mu.Unlock()
	ch.c.Flush()
}

// gather buffers a settlement until conn.Flush. The outbox must be locked.
func (ch *channel) gather(d delivery, outcome leader.Outcome) {
	c, s := ch.c, d.Owner
	if s == &ch.timedOut {
		ch.timedOutCount-- // the delivery timed out and was already requeued
		return
	}
	s.unacked--
	if outcome == leader.Ack && (s.consumer == nil || !s.consumer.Browse) {
		ch.session.CountAck(s.queueType)
	}
	if s.consumer != nil && s.consumer.pool != nil {
		ch.shared.unacked--
	}
	if len(s.ranges) > 0 && s.outcome != outcome {
		c.earlier = append(c.earlier, settlement{s, s.outcome, s.ranges})
		s.ranges = nil
	}
	s.outcome, s.ranges = outcome, unacked.AppendSeq(s.ranges, d.Seq)
	if !s.listed {
		s.listed = true
		c.settling = append(c.settling, s)
	}
}

// settlement is one outcome for messages of one subscription.
type settlement struct {
	of      *subscription
	outcome leader.Outcome
	ranges  []queue.Range
}

func (s settlement) send() {
	s.of.ch.session.Settle(s.of.queue, s.of.sub, s.outcome, unacked.Normalize(s.ranges))
}

// Flush forwards the buffered settlements and the freed credit to the queues. The reader goroutine calls it after handling all received
// frames. It is also called before every method except an acknowledgement.
func (c *conn) Flush() {
	if len(c.settling) == 0 {
		return
	}
	for _, s := range c.earlier {
		s.send()
	}
	clear(c.earlier)
	c.earlier = c.earlier[:0]
	for _, s := range c.settling {
		settlement{s, s.outcome, s.ranges}.send()
		s.ranges, s.listed = nil, false
	}
	c.refill()
	for _, s := range c.settling {
		s.ch.releaseIfDone(s)
	}
	clear(c.settling)
	c.settling = c.settling[:0]
}

// refill replenishes the credit of consumers after their settlements. Under a global prefetch limit, the channel's other consumers also get
// credit.
func (c *conn) refill() {
	c.out.mu.Lock()
	var last *channel
	for _, s := range c.settling {
		if s.consumer == nil {
			continue
		}
		if g := s.consumer.topUp(); g.to != nil {
			c.grants = append(c.grants, g)
		}
		if s.ch.shared.limit > 0 && s.ch != last {
			last = s.ch
			last.collectGrants()
		}
	}
	c.out.mu.Unlock()
	c.giveGrants()
}
