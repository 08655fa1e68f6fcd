package leader

import (
	"container/heap"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

const (
	// rankedKeys limits the free keys among which priorities are compared, because each of them costs memory.
	rankedKeys = 1 << 16
	// minKeyTenure is how long a consumer keeps a key before it can be made to yield it. A handover pauses the key
	// until the owner's acknowledgements have gathered at its edge and are committed, so it must be rare.
	minKeyTenure = 200 * time.Millisecond
)

// dispatchGroups is the second half of dispatch for a queue with message groups.
func (e *Engine) dispatchGroups(q *queueRuntime) {
	g := q.groups
	g.budget, g.now = scanBudget{scanMessages, scanBytes}, time.Now()
	if g.cursor >= g.horizon {
		g.horizon = q.next - 1
	}
	e.trimBack(q)
	if !e.serveGets(q) {
		return
	}
	q.stalled = false
	g.findTakers(q)
	var r round
	var d Delivery
	for len(g.takers) > 0 {
		s := e.handGrouped(q, g.takers, &d)
		if s == nil || !e.enlist(&r, s, &d) {
			break
		}
		if !s.hasCredit() {
			at := slices.Index(g.takers, s)
			g.takers = slices.Delete(g.takers, at, at+1)
		}
	}
	if !g.budget.spent() && !q.stalled {
		g.starving = len(g.takers) > 0
	}
	clear(g.takers)
	e.sendRound(&r)
}

// findTakers lists the consumers that have credit.
func (g *grouping) findTakers(q *queueRuntime) {
	g.takers = g.takers[:0]
	consumers := 0
	for _, s := range q.subs {
		if s.active && !s.standby {
			consumers++
		}
		if s.hasCredit() && !s.withheld {
			s.keyOwner()
			g.takers = append(g.takers, s)
		}
	}
	g.share = g.busy / max(consumers, 1)
}

// getGrouped serves one basic.get.
func (e *Engine) getGrouped(q *queueRuntime, s *sub) (d Delivery, ok bool) {
	s.keyOwner()
	ok = e.handGrouped(q, []*sub{s}, &d) != nil
	return d, ok
}

// handGrouped delivers the first message that one of takers may have into d, and returns that consumer. It returns
// nil if there is no such message, or if the pass must end before one is found.
func (e *Engine) handGrouped(q *queueRuntime, takers []*sub, d *Delivery) *sub {
	g := q.groups
	for e.err == nil {
		if g.budget.spent() {
			e.continueScan(q)
			return nil
		}
		if q.prioritized() && g.cursor < g.horizon && len(g.free) < rankedKeys {
			e.scanNext(q, nil, nil, d)
			continue
		}
		k, s, idlest := g.firstKey(takers)
		switch {
		case k != nil:
			it, ok := e.firstParked(q, k)
			if !ok || g.yields(k, s, idlest) {
				continue
			}
			if !e.reserved(q, it.Seq) || !e.load(q, &it, &d.Message) {
				return nil
			}
			e.handKey(q, k, s, &it, d)
			return s
		case g.cursor >= q.next-1:
			return nil
		case q.prioritized():
			g.horizon = q.next - 1
		default:
			if s := e.scanNext(q, takers, idlest, d); s != nil {
				return s
			}
		}
	}
	return nil
}

// firstKey returns the key whose parked message comes first among those that takers may have, and the consumer to
// get it. A free key goes to idlest: the consumer of the highest priority with the fewest keys, in turn among equals.
func (g *grouping) firstKey(takers []*sub) (k *keyState, to, idlest *sub) {
	idlest = takers[0]
	for _, s := range takers {
		o, best := s.owner, idlest.owner
		if len(o.ready) > 0 && (k == nil || o.ready[0].order < k.order) {
			k, to = o.ready[0], s
		}
		if p := idlest.consumer.Priority; s.consumer.Priority > p ||
			(s.consumer.Priority == p && (o.keys < best.keys || (o.keys == best.keys && o.served < best.served))) {
			idlest = s
		}
	}
	if len(g.free) > 0 && (k == nil || g.free[0].order < k.order) {
		k, to = g.free[0], idlest
	}
	return k, to, idlest
}

// firstParked returns the first parked message of k if it can be delivered. Otherwise it updates the position of k.
func (e *Engine) firstParked(q *queueRuntime, k *keyState) (queue.Item, bool) {
	g, seq := q.groups, k.parked.first()
	it, live := g.probe.lookup(seq)
	switch {
	case !live || q.ending(seq):
		g.unpark(k, seq)
	case q.taken(seq) || q.postponed(&it):
		g.await(k, seq)
	case k.order != q.order(seq, it.Priority):
		k.order = q.order(seq, it.Priority)
		heap.Fix(k.heap, k.index)
		return it, false
	case !e.expireIfDue(q, &it):
		return it, true
	}
	g.budget.skip(0)
	return it, false
}

// scanNext reads the message after the cursor. If one of takers may have it at once, scanNext delivers it into d
// and returns that consumer, so that the message is read only once. Otherwise it parks the message.
func (e *Engine) scanNext(q *queueRuntime, takers []*sub, idlest *sub, d *Delivery) *sub {
	g := q.groups
	it, ok := g.probe.after(g.cursor)
	if !ok {
		g.cursor = max(g.cursor, q.next-1)
		return nil
	}
	taken := q.taken(it.Seq) || q.postponed(&it)
	skip := (taken && (q.ending(it.Seq) || (q.isUnacked(it.Seq) && g.held[it.Seq] != nil))) || (!taken && e.expireIfDue(q, &it))
	g.cursor = it.Seq
	if skip || !e.load(q, &it, &d.Message) {
		g.budget.skip(0)
		return nil
	}
	k := g.state(g.keyOf(it.Seq, &d.Message))
	if s := takerOf(k, takers, idlest); s != nil && !taken && it.Seq <= q.mark && !g.yields(k, s, idlest) {
		e.reserve(q, it.Seq)
		e.handKey(q, k, s, &it, d)
		return s
	}
	g.park(k, it.Seq)
	g.budget.skip(d.Message.PayloadSize())
	return nil
}

// takerOf returns the one of takers that may have a new message of k now, or nil.
func takerOf(k *keyState, takers []*sub, idlest *sub) *sub {
	switch {
	case !k.parked.empty() || k.yielding:
		return nil
	case k.held == 0:
		return idlest
	}
	for _, s := range takers {
		if s.owner == k.owner {
			return s
		}
	}
	return nil
}

// yields takes k away from its owner s if idlest is short of work, and reports whether it did. Without this, a
// consumer would keep its keys for as long as they have a backlog, and new consumers would get none.
func (g *grouping) yields(k *keyState, s, idlest *sub) bool {
	if !g.starving || k.held == 0 || idlest.consumer.Priority < s.consumer.Priority {
		return false
	}
	kept := k.owner.keys - k.owner.yielding
	if kept <= g.share || kept < idlest.owner.keys+2 || g.now.Sub(k.since) < minKeyTenure {
		return false
	}
	k.yield()
	return true
}

func (e *Engine) handKey(q *queueRuntime, k *keyState, s *sub, it *queue.Item, d *Delivery) {
	q.groups.hold(k, it.Seq, s.owner, q.groups.now)
	e.handOver(q, s, it, d)
}

// getAfterCommit queues a basic.get once the settlements before it are committed. A client that acknowledges a
// message and then asks for the next one would otherwise find the key still busy.
func (e *Engine) getAfterCommit(q *queueRuntime, get pendingGet) {
	e.control.then = append(e.control.then, func() {
		if s := get.s; s.at.subs[s.id] == s && e.queues[q.id] == q {
			q.gets = append(q.gets, get)
			e.schedule(q)
		}
	})
}
