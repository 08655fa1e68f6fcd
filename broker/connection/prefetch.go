package connection

import (
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
)

// flow pauses or resumes the channel's deliveries (C2). While it is paused its
// consumers have no byte credit, so that messages stay ready or go to others; what
// is on its way here goes back. A consumer without acknowledgements has it for good:
// that waits.
func (ch *channel) flow(active bool) {
	type back struct {
		k      *consumer
		unseen []queue.Range
		bytes  int64
	}
	var backs []back
	o := ch.out
	o.mu.Lock()
	ch.paused = !active
	if active {
		o.put(wire.AppendMethodFrame(nil, ch.id, &wire.ChannelFlowOk{Active: true}))
	}
	for _, k := range ch.consumers {
		unseen, bytes := k.flush()
		backs = append(backs, back{k, unseen, bytes})
	}
	wake := o.rouse()
	o.mu.Unlock()
	o.signal(wake)
	for _, b := range backs {
		ch.handBack(b.k, b.unseen, b.bytes)
	}
	if !active {
		ch.send(&wire.ChannelFlowOk{})
	}
}

// prefetchUsedUp reports whether the channel has as many unacknowledged deliveries as its global
// prefetch allows. The outbox is locked.
func (ch *channel) prefetchUsedUp() bool { return ch.limit > 0 && ch.limited >= ch.limit }

// mustStop reports whether the consumer is to have no byte credit. As in RabbitMQ, the deliveries of a
// no-ack consumer do not count against the global prefetch, but they stop while it is used up. Those
// already in flight are still sent, because their queue no longer has them. The outbox is locked.
func (k *consumer) mustStop() bool { return k.ch.paused || k.gated && k.ch.prefetchUsedUp() }

// firstBytes is the byte credit that a consumer starts with.
func (k *consumer) firstBytes() int64 {
	k.ch.out.mu.Lock()
	defer k.ch.out.mu.Unlock()
	if k.stopped = k.mustStop(); k.stopped {
		return 0
	}
	return k.window
}

// allowance is the byte credit that a consumer gains or loses because mustStop has changed. The caller
// passes it on. The outbox is locked.
func (k *consumer) allowance() int64 {
	if k.sub == nil || k.stopped == k.mustStop() {
		return 0
	}
	if k.stopped = !k.stopped; k.stopped {
		return -k.window
	}
	return k.window
}

// updateGates returns the credit that stops or resumes gated consumers, if prefetchUsedUp has changed.
// The outbox is locked.
func (ch *channel) updateGates() (grants []grant) {
	if ch.gatesShut == ch.prefetchUsedUp() {
		return nil
	}
	ch.gatesShut = !ch.gatesShut
	for _, k := range ch.consumers {
		if bytes := k.allowance(); bytes != 0 {
			grants = append(grants, grant{to: k, bytes: bytes})
		}
	}
	return grants
}

// qos sets a prefetch: for consumers to come, or for all of the channel together (H14).
func (ch *channel) qos(m *wire.BasicQos) error {
	if m.PrefetchSize != 0 {
		return fault(wire.NotImplemented, "prefetch_size!=0 (%d)", m.PrefetchSize)
	}
	ch.send(&wire.BasicQosOk{})
	limit := 0 // a prefetch of consumers ends that of the channel, as in RabbitMQ
	if m.Global {
		limit = int(m.PrefetchCount)
	} else {
		ch.prefetch = int(m.PrefetchCount)
	}
	ch.out.mu.Lock()
	ch.limit, ch.mode.prefetch = limit, ch.prefetch
	ch.out.mu.Unlock()
	ch.grant()
	return nil
}

// grant gives all consumers of the channel the credit that they are to have.
func (ch *channel) grant() {
	ch.out.mu.Lock()
	ch.c.grants = append(ch.c.grants[:0], ch.updateGates()...)
	for _, k := range ch.consumers {
		if g := k.topUp(); g.to != nil {
			ch.c.grants = append(ch.c.grants, g)
		}
	}
	ch.out.mu.Unlock()
	ch.c.giveGrants()
}

// grant is credit on its way to a queue's leader.
type grant struct {
	to       *consumer
	messages int
	bytes    int64
}

func give(grants []grant) {
	for _, g := range grants {
		g.to.sub.Credit(g.messages, g.bytes)
	}
}

func (c *conn) giveGrants() {
	give(c.grants)
	clear(c.grants)
}
