package amqp091

import (
	"slices"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/xmaps"
)

// flow pauses or resumes the channel's deliveries. Pausing withdraws the consumers' byte credit, so messages stay ready or go to other
// channels. Deliveries already in flight are requeued. For no-ack, stream and browse consumers and for queues with message groups, they are
// buffered instead.
func (ch *channel) flow(active bool) {
	type surplus struct {
		k      *consumer
		unseen []queue.Range
		bytes  int64
	}
	var surpluses []surplus
	o := ch.out
	for _, k := range ch.listConsumers() {
		grouped := k.HasGroups()
		o.mu.Lock()
		k.grouped = grouped
		o.mu.Unlock()
	}
	o.mu.Lock()
	ch.paused = !active
	if active {
		ch.put(wire.AppendMethodFrame(nil, ch.id, &wire.ChannelFlowOk{Active: true}))
	}
	for _, k := range ch.consumers {
		unseen, bytes := k.sendWaiting()
		surpluses = append(surpluses, surplus{k, unseen, bytes})
	}
	o.unlockAndWake()
	for _, s := range surpluses {
		ch.returnUnseen(s.k, s.unseen, s.bytes)
	}
	if !active {
		ch.send(&wire.ChannelFlowOk{})
	}
}

// mustStop reports whether the consumer's deliveries must be stopped by withdrawing its byte credit. A paused channel stops all consumers.
// As in RabbitMQ, reaching the global prefetch limit stops no-ack consumers (those with gated set), although their deliveries do not count
// toward that limit. No-ack deliveries already in flight are still sent, because they have left the queue. The caller must hold the outbox
// lock.
func (k *consumer) mustStop() bool { return k.ch.paused || (k.gated && k.ch.shared.usedUp()) }

// windowChange returns the byte credit that stops the consumer (negative) or resumes it (positive), or 0 if neither is needed. The caller
// holds the outbox lock, and must forward the result to the queue's leader.
func (k *consumer) windowChange() int64 {
	if k.sub == nil || k.stopped == k.mustStop() {
		return 0
	}
	k.stopped = !k.stopped
	if k.stopped {
		return -k.Window
	}
	return k.Window
}

// updateGates returns the credit changes needed to pause or resume no-ack consumers (see consumer.gated). These consumers are paused while
// the channel is at its global prefetch limit. The caller must hold the outbox lock.
func (ch *channel) updateGates() (grants []grant) {
	if ch.shared.gatesShut == ch.shared.usedUp() {
		return nil
	}
	ch.shared.gatesShut = !ch.shared.gatesShut
	for _, k := range ch.consumers {
		if bytes := k.windowChange(); bytes != 0 {
			grants = append(grants, grant{to: k, bytes: bytes})
		}
	}
	return grants
}

// qos sets either the prefetch limit for each new consumer or the channel's global prefetch limit.
func (ch *channel) qos(m *wire.BasicQos) error {
	if m.PrefetchSize != 0 {
		return protocolError(wire.NotImplemented, "prefetch_size!=0 (%d)", m.PrefetchSize)
	}
	ch.send(&wire.BasicQosOk{})
	ch.out.mu.Lock()
	if m.Global {
		ch.shared.limit = int(m.PrefetchCount)
	} else {
		ch.shared.limit, ch.mode.prefetch = 0, int(m.PrefetchCount) // as in RabbitMQ, setting a per-consumer prefetch clears the global prefetch
	}
	ch.out.mu.Unlock()
	ch.grant()
	return nil
}

// grant replenishes the credit of every consumer on the channel.
func (ch *channel) grant() {
	ch.out.mu.Lock()
	ch.collectGrants()
	ch.out.mu.Unlock()
	ch.c.giveGrants()
}

// collectGrants appends a grant to conn.grants for each consumer that needs credit. The caller must hold the outbox lock.
func (ch *channel) collectGrants() {
	c := ch.c
	c.grants = append(c.grants, ch.updateGates()...)
	for _, k := range ch.consumers {
		if g := k.topUp(); g.to != nil {
			c.grants = append(c.grants, g)
		}
	}
}

// grant is credit to be sent to a queue's leader.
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
	c.grants = c.grants[:0]
}

// sharedPrefetch is a channel's global prefetch state (basic.qos with the global flag). The outbox lock guards it and its pools.
type sharedPrefetch struct {
	limit     int // 0 means no limit; only the reader goroutine writes it, and so may read it without locking
	unacked   int // number of unacknowledged deliveries that count against the limit
	consumers int // number of consumers in all pools
	pools     map[string]*pool
	gatesShut bool // whether the limit has paused the no-ack consumers (see consumer.gated)
}

func (s *sharedPrefetch) usedUp() bool { return s.limit > 0 && s.unacked >= s.limit }

// A pool holds one channel's consumers on one queue. Under a global prefetch limit, only one member has message credit at a time, and it
// keeps its turn until that credit is spent. As a result, the leader sends messages in queue order and within the channel's limit.
//
// On a queue with single active consumer, each consumer has its own pool. An inactive consumer gets no messages, so in a shared pool it
// would never spend its credit and would keep its turn forever.
type pool struct {
	shared  *sharedPrefetch
	key     string
	members []*consumer
	turn    int // index of the next member to receive credit
}

// add puts k into the pool of its queue.
func (s *sharedPrefetch) add(k *consumer) {
	key := k.Queue.Name
	if k.SingleActive {
		key += "\x00" + k.Tag
	}
	p := s.pools[key]
	if p == nil {
		p = &pool{shared: s, key: key}
		xmaps.Put(&s.pools, key, p)
	}
	s.consumers++
	p.members = append(p.members, k)
	k.pool = p
}

func (p *pool) remove(k *consumer) {
	p.shared.consumers--
	i := slices.Index(p.members, k)
	p.members = slices.Delete(p.members, i, i+1)
	if p.turn > i {
		p.turn--
	}
	if len(p.members) == 0 {
		delete(p.shared.pools, p.key)
	}
}

// idle reports whether the pool has no outstanding credit and no requeue in progress.
func (p *pool) idle() bool {
	return !slices.ContainsFunc(p.members, func(k *consumer) bool { return k.granted > 0 || k.returning > 0 })
}

// free returns the pool's share of the unused global prefetch. The share is proportional to the pool's consumer count, with a minimum of 1.
// Because of this minimum, the shares can add up to more than the limit. Surplus deliveries are requeued without being sent.
func (p *pool) free() int {
	s := p.shared
	free := max(s.limit-s.unacked, 0)
	if s.consumers > len(p.members) && free > 0 {
		free = max(min(free, s.limit*len(p.members)/s.consumers), 1)
	}
	return free
}

// topUp grants the pool's free credit to the highest-priority member that is below its own prefetch limit. Members of equal priority take
// turns.
func (p *pool) topUp() grant {
	free := p.free()
	if free == 0 || !p.idle() {
		return grant{}
	}
	var next *consumer
	at := 0
	for i := range p.members {
		j := (p.turn + i) % len(p.members)
		if k := p.members[j]; k.sub != nil && k.room() > 0 && (next == nil || k.Priority > next.Priority) {
			next, at = k, j
		}
	}
	if next == nil {
		return grant{}
	}
	p.turn = (at + 1) % len(p.members)
	next.refusing = false
	more := min(free, next.room()) - next.granted
	next.granted += more
	return grant{to: next, messages: more}
}
