package leader

import (
	"cmp"
	"errors"
	"slices"

	"github.com/warrenmq/warren/broker/filter"
	"github.com/warrenmq/warren/broker/queue"
)

// ErrFilterWithGroups refuses a consumer filter on a queue with message groups. A message that no filter selects
// would block the later messages of its key.
var ErrFilterWithGroups = errors.New("x-filter cannot be used on a queue with message groups")

// filteredView is a filtered consumer's own position in a queue. Each message up to cursor is in pending, was not
// selected, or was taken when the view reached it. A taken message is added to pending when it is ready again.
type filteredView struct {
	filter *filter.Filter
	probe  *probe

	cursor  uint64
	pending numbers // by queueRuntime.order: messages that are not evaluated yet
	count   uint64  // of pending
	ranked  bool    // pending is ordered by priority, and every message passes through it
	horizon uint64  // if ranked: how far to look before choosing a message

	// left for the current pass
	budget scanBudget
	work   int

	scanning bool // the last pass ended before the consumer had seen every message
}

// openView gives a consumer with a filter its view. old is the subscription that s resumes, or nil.
func (e *Engine) openView(s, old *sub) error {
	q := s.q
	if s.consumer.Filter == "" || q.stream || !s.active {
		return nil
	}
	if old != nil && old.view != nil && old.active {
		s.view = old.view
		return nil
	}
	f, err := filter.Load(s.consumer.Filter, nil, e.cfg.Clock.Now)
	if err != nil {
		return err
	}
	s.view = &filteredView{filter: f, probe: newProbe(e.cfg.Log, q.id), ranked: q.prioritized()}
	if !q.selective() {
		e.noteLeaving() // the view starts below the queue's cursor
	}
	return nil
}

// cancelFiltered cancels the filtered consumers of a queue that has got message groups.
func (e *Engine) cancelFiltered(q *queueRuntime) {
	for _, s := range slices.Clone(q.subs) {
		if s.view == nil || !s.active || !s.at.attached {
			continue
		}
		e.logger.Warn("consumer canceled: it has a filter, and its queue now has message groups",
			"vhost", q.settings.VHost, "queue", q.settings.Name, "consumer", s.consumer.Tag)
		if event := (Cancelled{Sub: s.id, Err: ErrFilterWithGroups}); s.afterCommit() {
			e.control.send(s.at, event)
		} else {
			s.at.out.Send(event)
		}
		delete(s.at.subs, s.id)
		e.release(s)
	}
}

// offer shows a message that is ready again to the filtered consumers that have passed it.
func (q *queueRuntime) offer(seq uint64, priority uint8) {
	for _, s := range q.subs {
		if v := s.view; v != nil && s.active && seq <= v.cursor {
			v.add(q.order(seq, priority))
		}
	}
}

func (v *filteredView) add(k key) {
	if v.pending.add(uint64(k)) {
		v.count++
	}
}

// checkViews restarts the views whose order has changed, and those of consumers that have been without credit for so
// long that most of their pending messages are gone.
func (e *Engine) checkViews(q *queueRuntime) {
	for _, s := range q.subs {
		v := s.view
		if v != nil && (v.ranked != q.prioritized() || (v.count > spareEntries && v.count-spareEntries > 2*e.readyCount(q))) {
			*v = filteredView{filter: v.filter, probe: v.probe, ranked: q.prioritized()}
		}
	}
}

// dispatchFiltered is the second half of dispatch for a queue with filtered consumers. As there, consumers take turns
// within the highest priority that has credit. A consumer that finds nothing is left out for the rest of the pass.
func (e *Engine) dispatchFiltered(q *queueRuntime) {
	e.trimBack(q)
	var r round
	defer e.sendRound(&r)
	for turns := q.turns(); len(turns) > 0 && e.err == nil; {
		priority, left := q.subs[turns[0]].consumer.Priority, turns[:0]
		for _, i := range turns {
			s := q.subs[i]
			if s.consumer.Priority == priority {
				d, ok := e.handToAny(q, s)
				if !ok {
					continue
				}
				q.turn = (i + 1) % len(q.subs)
				if !e.enlist(&r, s, &d) {
					return
				}
			}
			if s.hasCredit() {
				left = append(left, i)
			}
		}
		turns = left
	}
}

// turns lists the indexes of the consumers that have credit, by priority and then in turn. It gives the filtered ones
// equal parts of the pass, so that an expensive filter does not starve the others.
func (q *queueRuntime) turns() []int {
	turns := make([]int, 0, len(q.subs))
	for n := range q.subs {
		i := (q.turn + n) % len(q.subs)
		if s := q.subs[i]; s.hasCredit() {
			turns = append(turns, i)
		}
	}
	for _, i := range turns {
		if v, n := q.subs[i].view, len(turns); v != nil {
			v.budget, v.work = scanBudget{scanMessages/n + 1, scanBytes/n + 1}, filter.PassWork/n+1
			if v.cursor >= v.horizon {
				v.horizon = q.next - 1
			}
		}
	}
	slices.SortStableFunc(turns, func(a, b int) int { return cmp.Compare(q.subs[b].consumer.Priority, q.subs[a].consumer.Priority) })
	return turns
}

func (e *Engine) handToAny(q *queueRuntime, s *sub) (Delivery, bool) {
	if s.view == nil {
		return e.handTo(q, s)
	}
	return e.handMatching(q, s)
}

// handMatching is handTo for a filtered consumer. If its part of the pass ends first, q gets another pass.
func (e *Engine) handMatching(q *queueRuntime, s *sub) (d Delivery, ok bool) {
	v := s.view
	v.scanning = false
	evaluated, skipped := 0, 0
	defer func() { e.countFiltered(q, evaluated, skipped) }()
	for !v.budget.spent() && v.work > 0 && e.sortView(q, v) {
		it, found, live := v.peek()
		if !found {
			if v.ranked && v.cursor < q.next-1 {
				break
			}
			return d, false
		}
		size := 0
		if live && !q.taken(it.Seq) && !q.postponed(&it) && !e.expireIfDue(q, &it) {
			if !e.load(q, &it, &d.Message) {
				return d, false
			}
			selected, work := v.filter.Match(&d.Message)
			v.work -= work
			evaluated++
			if selected {
				if !e.reserved(q, it.Seq) {
					return d, false
				}
				v.pass(it.Seq)
				e.handOver(q, s, &it, &d)
				return d, true
			}
			size = d.Message.PayloadSize()
			skipped++
		}
		v.pass(it.Seq)
		v.budget.skip(size)
	}
	v.scanning = true
	e.continueScan(q)
	return d, false
}

// sortView adds new messages to a ranked view, without reading them. It returns false if more are left.
func (e *Engine) sortView(q *queueRuntime, v *filteredView) bool {
	if !v.ranked || v.cursor >= v.horizon {
		return true
	}
	e.cfg.Log.Locked(func(st *queue.State) {
		sq := st.Queue(q.id)
		for n := 0; sq != nil && n < 4*v.budget.messages; n++ {
			it, ok := sq.After(v.cursor)
			if !ok {
				v.cursor = max(v.cursor, v.horizon)
				return
			}
			v.cursor = it.Seq
			if !q.taken(it.Seq) {
				v.add(q.order(it.Seq, it.Priority))
			}
		}
	})
	return v.cursor >= v.horizon
}

// peek returns the next message of the view. live is false if it has left the queue.
func (v *filteredView) peek() (it queue.Item, found, live bool) {
	if !v.pending.empty() {
		it, live = v.probe.lookup(key(v.pending.first()).seq())
		return it, true, live
	}
	if !v.ranked {
		it, found = v.probe.after(v.cursor)
	}
	return it, found, found
}

// pass moves past the message that peek returned.
func (v *filteredView) pass(seq uint64) {
	if v.pending.empty() {
		v.cursor = seq
		return
	}
	v.pending.take()
	v.count--
}
