package dispatch

import (
	"cmp"
	"slices"

	"github.com/warrenmq/warren/broker/filter"
	"github.com/warrenmq/warren/broker/leader/internal/seqs"
	"github.com/warrenmq/warren/broker/leader/internal/tracker"
	"github.com/warrenmq/warren/broker/queue"
)

// filtered is the dispatcher for a queue with filtered consumers. Its only state is each such consumer's scan position (see view).
type filtered struct{ plain }

func (filtered) traits() Traits { return Traits{outOfOrder: true} }

func (f filtered) backlog(c *Consumer) uint64 {
	if c.view == nil {
		return f.plain.backlog(c)
	}
	return seqs.Minus(f.q.msgs.Next(), c.view.cursor+1) + c.view.count
}

func (f filtered) caughtUp(c *Consumer) bool {
	return f.plain.caughtUp(c) && (c.view == nil || !c.view.scanning)
}

// view is a filtered consumer's own scan of a queue. Messages after the cursor are not scanned yet. Any other message was rejected by the
// filter, is in the pending set awaiting evaluation, or was not ready when scanned and will join that set once it is ready.
type view struct {
	filter *filter.Filter

	cursor  uint64
	pending seqs.Set // the tracker.Key of each message that is not evaluated yet
	count   uint64   // size of the pending set
	ranked  bool     // the queue has priorities, so messages are sorted into the pending set before they are evaluated
	horizon uint64   // with priorities, scan up to this sequence number before choosing a message, since a later one may rank higher

	// How much more scanning and filtering this consumer may do in the current pass.
	budget scanBudget
	work   int

	scanning bool // the last pass ended before the consumer had seen every message
}

// openView creates the view for a filtered consumer. old is the consumer that c resumes, or nil.
func (q *Queue) openView(c, old *Consumer) error {
	if c.Filter == "" || !c.Active {
		return nil
	}
	if old != nil && old.view != nil && old.Active {
		c.view = old.view
		return nil
	}
	f, err := filter.Load(c.Filter, nil, q.env.Now)
	if err != nil {
		return err
	}
	c.view = &view{filter: f, ranked: q.msgs.HasPriorities()}
	return nil
}

// Ready offers a requeued message to the filtered consumers whose cursors are already past it.
func (f filtered) Ready(seq uint64, priority uint8) {
	q := f.q
	for _, c := range q.consumers {
		if v := c.view; v != nil && c.Active && seq <= v.cursor {
			v.add(q.msgs.Order(seq, priority))
		}
	}
}

func (v *view) add(k tracker.Key) {
	if v.pending.Add(uint64(k)) {
		v.count++
	}
}

// checkViews restarts a filtered consumer's scan if the queue's ordering has changed, or if most of the messages waiting for its filter
// have left the queue. Such stale entries accumulate while the consumer has no credit.
func (f filtered) checkViews() {
	q := f.q
	for _, c := range q.consumers {
		v := c.view
		if v == nil {
			continue
		}
		bloated := v.count > tracker.SpareEntries && v.count-tracker.SpareEntries > 2*q.msgs.ReadyCount()
		if bloated || v.ranked != q.msgs.HasPriorities() {
			*v = view{filter: v.filter, ranked: q.msgs.HasPriorities()}
		}
	}
}

// serve delivers round robin, like plain.serve. A consumer with no matching message is skipped for the rest of the pass.
func (f filtered) serve() {
	f.checkViews()
	if !f.begin() {
		return
	}
	q := f.q
	q.msgs.TrimReady()
	for turns := f.turns(); len(turns) > 0 && q.env.Loop.Err() == nil; {
		priority, left := q.consumers[turns[0]].Priority, turns[:0]
		for _, i := range turns {
			c := q.consumers[i]
			if c.Priority == priority {
				if !q.limit.allowsDelivery() {
					return
				}
				d, ok := f.next(c)
				if q.awaitsEdge {
					return
				}
				if !ok {
					continue
				}
				q.turn = (i + 1) % len(q.consumers)
				if !q.enlist(c, &d) {
					return
				}
			}
			if c.HasCredit() {
				left = append(left, i)
			}
		}
		turns = left
	}
}

// turns returns the indexes of the consumers with credit, ordered by priority and then round robin. It also splits the pass's scan budget
// equally among filtered consumers, so that an expensive filter does not starve other consumers.
func (f filtered) turns() []int {
	q := f.q
	turns := make([]int, 0, len(q.consumers))
	for n := range q.consumers {
		i := (q.turn + n) % len(q.consumers)
		if c := q.consumers[i]; c.HasCredit() {
			turns = append(turns, i)
		}
	}
	for _, i := range turns {
		if v, n := q.consumers[i].view, len(turns); v != nil {
			v.budget, v.work = scanBudget{scanMessages/n + 1, scanBytes/n + 1}, filter.PassWork/n+1
			if v.cursor >= v.horizon {
				v.horizon = q.msgs.Next() - 1
			}
		}
	}
	slices.SortStableFunc(turns, func(a, b int) int { return cmp.Compare(q.consumers[b].Priority, q.consumers[a].Priority) })
	return turns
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
			if !q.msgs.Taken(it.Seq) {
				v.add(q.msgs.Order(it.Seq, it.Priority))
			}
		}
	})
	return v.cursor >= v.horizon
}

// peek returns the view's next message. live is false if that message has left the queue.
func (v *view) peek(q *Queue) (it queue.Item, exists, live bool) {
	if !v.pending.Empty() {
		it, live = q.env.Store.Lookup(q.id, tracker.Key(v.pending.First()).Seq())
		return it, true, live
	}
	if !v.ranked {
		it, exists = q.env.Store.After(q.id, v.cursor)
	}
	return it, exists, exists
}

// pass moves past the message that peek returned.
func (v *view) pass(seq uint64) {
	if v.pending.Empty() {
		v.cursor = seq
		return
	}
	v.pending.Take()
	v.count--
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
