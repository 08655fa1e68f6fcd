package dispatch

import (
	"time"

	"github.com/warrenmq/warren/broker/filter"
	"github.com/warrenmq/warren/broker/leader/internal/seqs"
	"github.com/warrenmq/warren/broker/leader/internal/tracker"
	"github.com/warrenmq/warren/broker/queue"
)

// view is the scan of a queue for one filter. Consumers with the same filter share it, so a message is evaluated once for all of them.
type view struct {
	text       string
	filter     *filter.Filter
	readsClock bool // the filter has used the time, so it may select a message that it has rejected before
	consumers  int  // the active consumers that use the view
	takers     int  // the consumers of the view that have the role taking
	viewScan

	// These fields describe the pass with the number "served".
	served   uint64
	budget   scanBudget // how much more scanning the view may do
	work     int        // how much more filtering it may do
	finished bool       // it has nothing more to deliver
	scanning bool       // the pass ended before the view had seen every message
}

// viewScan is the position of a view. Messages after the cursor are not scanned yet. Any other message was rejected by the filter, is in
// the pending set awaiting evaluation, or was not ready when scanned and will join that set once it is ready.
type viewScan struct {
	cursor  uint64
	pending seqs.Set // the tracker.Key of each message that is not evaluated yet
	ranked  bool     // the queue has priorities, so messages are sorted into the pending set before they are evaluated
	horizon uint64   // with priorities, scan up to this sequence number before choosing a message, since a later one may rank higher
}

// views holds the views of a queue's active consumers.
type views struct {
	all    map[*view]struct{}
	byText map[string]*view // the newest view of each filter
	passes uint64
}

// join counts an active consumer of v.
func (vs *views) join(v *view) {
	if v.consumers++; v.consumers > 1 {
		return
	}
	if vs.all == nil {
		vs.all, vs.byText = make(map[*view]struct{}), make(map[string]*view)
	}
	vs.all[v], vs.byText[v.text] = struct{}{}, v
}

// leave undoes join.
func (vs *views) leave(v *view) {
	if v.consumers--; v.consumers > 0 {
		return
	}
	delete(vs.all, v)
	if vs.byText[v.text] == v {
		delete(vs.byText, v.text)
	}
}

// cancelFiltered cancels the filtered consumers that subscribed before the queue got a dispatcher that refuses filters. A consumer whose
// edge is disconnected cannot be canceled until it resumes.
func (q *Queue) cancelFiltered() {
	if len(q.views.all) == 0 {
		return
	}
	for c := range q.consumers.all() {
		if c.view != nil && c.Active && c.Attached() {
			c.Sink.CancelFiltered()
		}
	}
}

// openView finds or creates the view for a filtered consumer. old is the consumer that c resumes, or nil.
func (q *Queue) openView(c, old *Consumer) (err error) {
	if c.Filter == "" || !c.Active {
		return nil
	}
	if old != nil && old.view != nil && old.Active {
		c.view = old.view
		return nil
	}
	if v := q.views.byText[c.Filter]; v != nil && !v.readsClock {
		c.view = v
		return nil
	}
	v := &view{text: c.Filter, viewScan: viewScan{ranked: q.msgs.HasPriorities()}}
	v.filter, err = filter.Load(c.Filter, nil, func() time.Time {
		v.readsClock = true
		return q.env.Now()
	})
	if err == nil {
		c.view = v
	}
	return err
}

// check restarts the scan if the queue's ordering has changed, or if most of the messages waiting for the filter have left the queue. Such
// stale entries accumulate while the view's consumers have no credit.
func (v *view) check(msgs *tracker.Queue) {
	count := uint64(v.pending.Len())
	bloated := count > tracker.SpareEntries && count-tracker.SpareEntries > 2*msgs.ReadyCount()
	if bloated || v.ranked != msgs.HasPriorities() {
		v.viewScan = viewScan{ranked: msgs.HasPriorities()}
	}
}

// beginPass gives v its part of the pass's scan budget. The views get equal parts, so that an expensive filter does not starve others.
func (v *view) beginPass(q *Queue, parts int) {
	v.check(q.msgs)
	v.served, v.finished = q.views.passes, false
	v.budget, v.work = newScanBudget(q, parts), filter.PassWork/parts/q.scanParts+1
	if v.cursor >= v.horizon {
		v.horizon = q.msgs.Next() - 1
	}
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
}
