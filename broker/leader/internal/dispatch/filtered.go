package dispatch

import (
	"github.com/warrenmq/warren/broker/filter"
	"github.com/warrenmq/warren/broker/leader/internal/seqs"
	"github.com/warrenmq/warren/broker/queue"
)

// filtered is the dispatcher for a queue with filtered consumers. Its only state is the scan position of each filter (see view).
type filtered struct{ plain }

func (filtered) traits() Traits { return Traits{outOfOrder: true} }

func (f filtered) backlog(c *Consumer) uint64 {
	if c.view == nil {
		return f.plain.backlog(c)
	}
	return seqs.Minus(f.q.msgs.Next(), c.view.cursor+1) + uint64(c.view.pending.Len())
}

func (f filtered) caughtUp(c *Consumer) bool {
	return f.plain.caughtUp(c) && (c.view == nil || !c.view.scanning)
}

// Ready offers a requeued message to the views whose cursors are already past it.
func (f filtered) Ready(seq uint64, priority uint8) {
	q := f.q
	for v := range q.views.all {
		if v.check(q.msgs); seq <= v.cursor {
			v.pending.Add(uint64(q.msgs.Order(seq, priority)))
		}
	}
}

// serve delivers round robin, like plain.serve. A consumer with no matching message is skipped for the rest of the pass.
func (f filtered) serve() {
	if !f.begin() {
		return
	}
	q := f.q
	q.msgs.TrimReady()
	f.deliver()
	for _, c := range q.env.skipped {
		c.Wake()
	}
	clear(q.env.skipped)
	q.env.skipped = q.env.skipped[:0]
}

// deliver ends when no consumer with credit is left, or when every source of messages is finished. The sources are the views, and the
// queue itself for unfiltered consumers. A source counts only if one of its consumers may have credit.
func (f filtered) deliver() {
	q, r := f.q, &f.q.consumers
	q.views.passes++
	sources, parts := r.sources, min(len(q.views.all), r.takers)
	start, queueFinished := r.turn(), false
	for c := r.pick(); c != nil && sources > 0 && q.env.Loop.Err() == nil && q.allowsDelivery(); {
		finished := &queueFinished
		if v := c.view; v != nil {
			if v.served != q.views.passes {
				v.beginPass(q, parts)
			}
			finished = &v.finished
		}
		if !*finished {
			d, ok := f.next(c)
			switch {
			case q.awaitsEdge:
				return
			case ok:
				r.advance(c)
				if !q.enlist(c, &d) {
					return
				}
			default:
				*finished = true
				sources--
			}
		}
		if *finished {
			r.set(c, taking, false)
			q.env.skipped = append(q.env.skipped, c)
		}
		before := c
		if c = r.pickFrom(c.next); c != nil && c.Priority != before.Priority {
			c = r.pickFrom(start) // each priority continues where the previous pass ended
		}
	}
}

func (f filtered) next(c *Consumer) (Delivery, bool) {
	if c.view == nil {
		d, result := f.get(c)
		return d, result == found
	}
	return f.nextMatching(c)
}

// nextMatching delivers the next message that matches c's filter. If c's scan budget runs out first,
// another pass is scheduled.
func (f filtered) nextMatching(c *Consumer) (d Delivery, ok bool) {
	q := f.q
	v := c.view
	v.scanning = false
	evaluated, skipped := 0, 0
	defer func() { q.countFiltered(evaluated, skipped) }()
	for !v.budget.spent() && v.work > 0 {
		if !f.sortView(v) {
			break
		}
		it, exists, live := v.peek(q)
		if !exists {
			if v.ranked && v.cursor < q.msgs.Next()-1 {
				break
			}
			return d, false
		}
		size := 0
		if f.deliverable(&it, live) {
			loaded := q.mayRead(c, &it) && q.load(&it, &d.Message)
			if !loaded {
				return d, false
			}
			selected, work := v.filter.Match(&d.Message)
			v.work -= work
			q.env.Shared.ChargeScan(0, work*(scanBytes/filter.PassWork)) // filter.PassWork costs as many steps as scanBytes
			evaluated++
			if selected {
				admitted := q.reserved(it.Seq) && q.admit(c, &it, &d.Message)
				if !admitted {
					return d, false
				}
				v.pass(it.Seq)
				q.deliverOutOfOrder(c, &it, &d)
				return d, true
			}
			size = d.Message.PayloadSize()
			skipped++
		}
		v.pass(it.Seq)
		v.budget.skip(size)
	}
	v.scanning = true
	q.continueScan()
	return d, false
}

// sortView adds new messages to v's pending set in priority order, without reading them. It returns false if the scan budget ran out.
func (f filtered) sortView(v *view) bool {
	q := f.q
	if !v.ranked || v.cursor >= v.horizon {
		return true
	}
	q.env.Store.With(q.id, func(sq *queue.Queue) {
		for n := 0; n < 4*v.budget.messages; n++ {
			it, ok := sq.After(v.cursor)
			if !ok {
				v.cursor = max(v.cursor, v.horizon)
				return
			}
			v.cursor = it.Seq
			q.msgs.Afford(1) // counts the lookup, if steps are left
			if !q.msgs.Taken(it.Seq) {
				v.pending.Add(uint64(q.msgs.Order(it.Seq, it.Priority)))
			}
		}
	})
	return v.cursor >= v.horizon
}

// deliverable reports whether a message can be delivered now. It also starts a retry delay that applies, or expires an overdue message.
func (f filtered) deliverable(it *queue.Item, live bool) bool {
	if !live || f.q.msgs.Taken(it.Seq) {
		return false
	}
	if f.q.msgs.Postponed(it) {
		return false
	}
	return !f.q.msgs.ExpireIfDue(it)
}
