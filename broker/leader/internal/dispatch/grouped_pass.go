package dispatch

import (
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

const (
	// rankedKeys limits the unowned keys collected while scanning ahead for the highest-priority message. A message may overtake only if
	// no earlier one has its key, so the scan must remember every key that it passes, and each costs about 250 bytes.
	rankedKeys = 1 << 16
	// rankedKeysWarning is the minimum time between warnings that a queue has reached rankedKeys.
	rankedKeysWarning = 10 * time.Minute
	// minKeyTenure is how long a consumer keeps a key before the key may be reassigned. Reassignments should be rare, because each one
	// pauses the key until the old owner's acknowledgements have arrived and are committed.
	minKeyTenure = 200 * time.Millisecond
)

func (g *grouped) serve() {
	q := g.q
	q.cancelFiltered()
	if !q.beginDelivery(false) { // pass false: with message groups, an uncommitted requeue blocks only its own key, not the whole queue
		return
	}
	g.budget, g.now = newScanBudget(q, 1), time.Now()
	if g.cursor >= g.horizon {
		g.horizon = q.msgs.Next() - 1
	}
	q.msgs.TrimReady()
	if !q.serveGets() {
		return
	}
	g.share = g.busy / max(q.census.receiving, 1)
	var d Delivery
	for g.hasTakers() && q.allowsDelivery() {
		o := g.next(nil, &d)
		if o == nil || !q.enlist(o.consumer, &d) {
			break
		}
	}
	if !g.budget.spent() && !q.msgs.Stalled {
		g.starving = g.hasTakers()
	}
}

func (g *grouped) hasTakers() bool {
	_, idlest := g.takers.first()
	return idlest != nil
}

func (g *grouped) get(c *Consumer) (d Delivery, _ outcome) {
	to := g.next(g.taker(c), &d)
	switch {
	case to != nil:
		return d, found
	case g.budget.spent(), g.unreadable, g.q.awaitsEdge:
		return d, tryAgain
	}
	return d, empty
}

// next finds the first message deliverable to a taker (a consumer with credit). It stores the message in d and returns the recipient. It
// returns nil if there is no such message or the pass must end first. For a basic.get, getter is the only taker. Otherwise it is nil.
func (g *grouped) next(getter *keyOwner, d *Delivery) *keyOwner {
	q := g.q
	g.unreadable = !g.readHeldKeys()
	for q.env.Loop.Err() == nil && !g.unreadable && !q.awaitsEdge {
		if g.budget.spent() {
			q.continueScan()
			return nil
		}
		if q.msgs.HasPriorities() && g.cursor < g.horizon {
			if len(g.free) < rankedKeys {
				g.scanNext(nil, nil, d)
				continue
			}
			g.warnOfRankedKeys()
		}
		k, o, idlest := g.firstKey(getter)
		switch {
		case k != nil:
			it, ok := g.firstParked(k)
			if !ok {
				continue
			}
			if g.mustYield(k, o, idlest) {
				g.yield(k)
				continue
			}
			readable := q.reserved(it.Seq) && q.mayRead(o.consumer, &it)
			if !readable {
				return nil
			}
			if !q.load(&it, &d.Message) {
				g.unreadable = true
				return nil
			}
			admitted := q.admit(o.consumer, &it, &d.Message)
			if !admitted {
				return nil
			}
			g.deliver(k, o, &it, d)
			return o
		case g.cursor >= q.msgs.Next()-1:
			return nil
		case q.msgs.HasPriorities():
			g.horizon = q.msgs.Next() - 1
		default:
			if o := g.scanNext(getter, idlest, d); o != nil {
				return o
			}
		}
	}
	return nil
}

func (g *grouped) warnOfRankedKeys() {
	if !g.warned.IsZero() && g.now.Sub(g.warned) < rankedKeysWarning {
		return
	}
	g.warned = g.now
	g.q.env.Loop.Logger.Warn("too many message groups are waiting; priorities apply only among the oldest groups until the backlog shrinks",
		"vhost", g.q.settings.VHost, "queue", g.q.settings.Name, "limit", rankedKeys)
}

// firstKey finds the earliest waiting message that one of the takers (consumers with credit) may receive, and returns its key and
// recipient. An unowned key goes to the idlest taker, chosen by highest priority, then fewest keys, then round robin.
func (g *grouped) firstKey(getter *keyOwner) (k *keyState, to, idlest *keyOwner) {
	to, idlest = getter, getter
	if getter == nil {
		to, idlest = g.takers.first()
	}
	if to != nil && len(to.ready) > 0 {
		k = to.ready[0]
	}
	if len(g.free) > 0 && (k == nil || g.free[0].order < k.order) {
		k, to = g.free[0], idlest
	}
	return k, to, idlest
}

// firstParked returns key k's first waiting message if it can be delivered now. If the message is gone, delayed, expired or ranked wrongly,
// firstParked corrects the key table and returns false.
func (g *grouped) firstParked(k *keyState) (queue.Item, bool) {
	q, seq := g.q, k.parked.First()
	it, live := q.env.Store.Lookup(q.id, seq)
	switch {
	case !live || q.msgs.Ending(seq):
		g.unpark(k, seq)
	case q.msgs.Taken(seq) || q.msgs.Postponed(&it):
		g.await(k, seq)
	case k.order != q.msgs.Order(seq, it.Priority):
		g.reorder(k, q.msgs.Order(seq, it.Priority))
		return it, false
	case !q.msgs.ExpireIfDue(&it):
		return it, true
	}
	g.budget.skip(0)
	return it, false
}

// scanNext reads the message after the cursor and adds it to its key's waiting list. If one of the takers (consumers with credit) may
// receive it right away, scanNext instead stores it in d and returns that consumer, which saves reading it again. If idlest is nil, it
// delivers nothing.
func (g *grouped) scanNext(getter, idlest *keyOwner, d *Delivery) *keyOwner {
	q := g.q
	it, ok := q.env.Store.After(q.id, g.cursor)
	if !ok {
		g.cursor = max(g.cursor, q.msgs.Next()-1)
		return nil
	}
	taken := q.msgs.Taken(it.Seq) || q.msgs.Postponed(&it)
	var skip bool
	if taken {
		skip = q.msgs.Ending(it.Seq) || (q.msgs.IsUnacked(it.Seq) && g.held[it.Seq] != nil)
	} else {
		skip = q.msgs.ExpireIfDue(&it)
	}
	if !skip {
		g.unreadable = !q.load(&it, &d.Message)
		if g.unreadable { // stop: the unreadable message could have any key, so no later message may overtake it
			return nil
		}
	}
	g.cursor = it.Seq
	if skip {
		g.budget.skip(0)
		return nil
	}
	k := g.state(g.keyOf(it.Seq, &d.Message))
	if o := takerOf(k, getter, idlest); o != nil && !taken && q.msgs.Mark.Covers(it.Seq) {
		yields := g.mustYield(k, o, idlest)
		admitted := !yields && q.admit(o.consumer, &it, &d.Message)
		if admitted {
			q.host.Reserve(it.Seq)
			g.deliver(k, o, &it, d)
			return o
		}
		if yields {
			g.yield(k)
		}
	}
	g.park(k, it.Seq)
	g.budget.skip(d.Message.PayloadSize())
	return nil
}

// takerOf returns which of the takers (consumers with credit) may receive a new message with key k now, or nil.
func takerOf(k *keyState, getter, idlest *keyOwner) *keyOwner {
	switch {
	case idlest == nil || !k.parked.Empty() || k.yielding:
		return nil
	case k.held == 0:
		return idlest
	case k.owner != nil && (k.owner == getter || (getter == nil && k.owner.takes())):
		return k.owner
	}
	return nil
}

// mustYield reports whether owner o must hand over key k, because o has more than its share of keys while another consumer is idle. Without
// this rule, a key with a backlog would never change owners, and new consumers would get no keys.
func (g *grouped) mustYield(k *keyState, o, idlest *keyOwner) bool {
	if !g.starving || k.held == 0 || idlest.consumer.Priority < o.consumer.Priority {
		return false
	}
	kept := k.owner.keys - k.owner.yielding
	return kept > g.share && kept >= idlest.keys+2 && g.now.Sub(k.since) >= minKeyTenure
}

func (g *grouped) deliver(k *keyState, o *keyOwner, it *queue.Item, d *Delivery) {
	g.hold(k, it.Seq, o, g.now)
	g.q.deliverOutOfOrder(o.consumer, it, d)
}
