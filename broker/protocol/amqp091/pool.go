package amqp091

import "slices"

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
		if s.pools == nil {
			s.pools = make(map[string]*pool)
		}
		p = &pool{shared: s, key: key}
		s.pools[key] = p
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
