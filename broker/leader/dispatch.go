package leader

import (
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// leaseRetry is how long an engine without a lease waits before it asks again.
const leaseRetry = 20 * time.Millisecond

// round is what one dispatch hands out, gathered so that each subscription
// gets few large events.
type round struct {
	subs []*outgoing
	last *outgoing
}

type outgoing struct {
	s     *sub
	list  []Delivery
	bytes int
}

func (r *round) of(s *sub) *outgoing {
	if r.last != nil && r.last.s == s {
		return r.last
	}
	for _, o := range r.subs {
		if o.s == s {
			r.last = o
			return o
		}
	}
	o := &outgoing{s: s}
	r.subs = append(r.subs, o)
	r.last = o
	return o
}

// dispatch hands out ready messages of q while there are consumers with credit.
// It leaves q.stalled when somebody must wait for what is there.
func (e *Engine) dispatch(q *queueRuntime) {
	q.stalled = false
	q.scanLag.beginPass()
	if q.filtered > 0 {
		e.checkViews(q)
		if q.groups != nil {
			e.cancelFiltered(q)
		}
	}
	if !q.wanted() {
		return
	}
	q.stalled = true
	if q.returning > 0 && q.groups == nil { // a message goes back to its place before what is behind it goes out
		return
	}
	if e.resigns || q.markRollbacks > 0 {
		return
	}
	if !e.cfg.Log.Leased() {
		e.later(q, leaseRetry)
		return
	}
	if q.groups != nil {
		e.dispatchGroups(q)
		return
	}
	e.admit(q)
	q.behind = q.highestSeen()
	if !e.serveGets(q) {
		return
	}
	q.stalled = false
	if q.filtered > 0 {
		e.dispatchFiltered(q)
		return
	}
	var r round
	for {
		s := q.pick()
		if s == nil {
			break
		}
		d, ok := e.handTo(q, s)
		if !ok {
			break
		}
		q.pass()
		if !e.enlist(&r, s, &d) {
			break
		}
	}
	e.sendRound(&r)
}

// enlist charges d to the credit of s and adds it to the round. It returns false if the lease was lost.
func (e *Engine) enlist(r *round, s *sub, d *Delivery) bool {
	if s.consumer.Messages >= 0 {
		s.messages--
	}
	size := int(d.Cost())
	s.bytes -= int64(size)
	o := r.of(s)
	if o.list == nil {
		o.list = make([]Delivery, 0, 1+s.q.expectedAfter(s, size))
	}
	o.list = append(o.list, *d)
	o.bytes += size
	return o.bytes < chunkBytes || e.send(o)
}

func (e *Engine) sendRound(r *round) {
	for _, o := range r.subs {
		e.send(o)
	}
}

// expectedAfter estimates how many more deliveries will join the event that s gets next, if each costs size bytes.
// The estimate only sizes the event's list.
func (q *queueRuntime) expectedAfter(s *sub, size int) int {
	ready := less(q.next, q.cursor+1) + uint64(len(q.back))
	if q.groups != nil {
		ready = less(q.next, q.groups.cursor+1) + uint64(len(q.groups.free))
	} else if s.view != nil {
		ready = less(q.next, s.view.cursor+1) + s.view.count
	}
	n := int(min(ready/uint64(len(q.subs)), uint64(min(max(s.bytes, 0), chunkBytes))/uint64(size)+1))
	if s.consumer.Messages >= 0 {
		n = min(n, s.messages)
	}
	return n
}

// admit puts what has come to a queue with priorities in its order.
func (e *Engine) admit(q *queueRuntime) {
	for done := !q.prioritized(); !done; {
		e.cfg.Log.Locked(func(st *queue.State) {
			sq := st.Queue(q.id)
			done = sq == nil || q.admit(sq)
		})
	}
}

// send passes on what one subscription gets. Bodies may have come from a slow
// disk, or the process may have been stopped meanwhile: without a lease all
// goes back to its place, and send is false.
func (e *Engine) send(o *outgoing) bool {
	if len(o.list) == 0 {
		return true
	}
	if !o.s.consumer.NoAck && !e.cfg.Log.Leased() { // a commit says as much for no_ack
		e.withhold(o.s, o.list)
		o.list, o.bytes = nil, 0
		return false
	}
	e.countDeliveries(o.s, o.list)
	event := Deliveries{Sub: o.s.id, List: o.list}
	if o.s.afterCommit() {
		e.control.deliver(o.s, event)
	} else {
		o.s.at.out.Send(event)
	}
	o.list, o.bytes = nil, 0
	return true
}

// withhold takes back what s was to get: another leader may have handed it to somebody else.
func (e *Engine) withhold(s *sub, list []Delivery) {
	for i := range list {
		e.settleDelivery(s.q, s, list[i].Seq, Unseen)
		s.bytes += list[i].Cost()
		if s.consumer.Messages >= 0 {
			s.messages++
		}
	}
	s.q.stalled = true
	e.later(s.q, leaseRetry)
}

// afterCommit reports whether deliveries to s must wait for a commit. For a no-ack consumer, that is the commit of
// the settlement, which makes delivery at most once. For a queue that reports its unacknowledged totals, it is the
// commit of the report, which must precede later publishes. With message groups, it is the commit of the messages that
// were dropped or expired, which a failover could otherwise bring back after later ones of their key. A delivery
// never overtakes one that is waiting.
func (s *sub) afterCommit() bool {
	return s.consumer.NoAck || s.q.reportsUnacked() || s.deferred > 0 || (s.q.groups != nil && s.q.groups.dropping > 0)
}

// handTo delivers the next ready message to s. The message becomes unacknowledged, or is settled if s is a no-ack
// consumer. It returns false if there is no message, or none that may be delivered yet.
func (e *Engine) handTo(q *queueRuntime, s *sub) (Delivery, bool) {
	it, ok := e.nextFor(q)
	if !ok {
		return Delivery{}, false
	}
	e.reserve(q, it.Seq)
	if it.Seq > q.mark {
		q.stalled = true
		return Delivery{}, false
	}
	q.handed = max(q.handed, it.Seq)
	m, fromDisk, err := e.readMessage(&it)
	if err != nil {
		q.putBack(it.Seq, it.Priority)
		e.found.unreadable = true
		e.deliveryUnreadable(q, it.Seq, err)
		return Delivery{}, false
	}
	if fromDisk {
		e.countRead(q)
	}
	if s.consumer.NoAck {
		q.seen = max(q.seen, it.Seq)
		e.end(q, acked, it.Seq, len(m.Body))
	} else {
		q.handOut(s, it, len(m.Body))
	}
	return Delivery{
		Seq: it.Seq,
		// One that was lost on its way has the flag too when others have got later ones
		// since: first deliveries are in the order of the queue.
		Redelivered: it.Returned > 0 || it.Delivered || it.Seq <= q.seenBefore || (it.Seq < q.behind && it.Seq > q.overtaken),
		Returned:    it.Returned,
		Failed:      it.Failed,
		Message:     m,
	}, true
}

// search holds the state of one search for the next message. It is reused, because it runs for every delivery.
type search struct {
	q    *queueRuntime
	it   queue.Item
	ok   bool
	over []queue.Item // whose time is over

	unreadable bool // the message was found, but could not be read
}

// nextFor finds the next message and takes it, if its number is reserved. Those
// whose time was over before anybody waited for them end here.
func (e *Engine) nextFor(q *queueRuntime) (queue.Item, bool) {
	f := &e.found
	f.q, f.ok, f.over, f.unreadable = q, false, f.over[:0], false
	e.cfg.Log.Locked(e.find)
	for i := range f.over {
		e.kill(q, expired, f.over[i])
	}
	return f.it, f.ok
}

// in looks for the next message of the queue.
func (f *search) in(st *queue.State) {
	sq := st.Queue(f.q.id)
	if sq == nil {
		return
	}
	for {
		if f.it, f.ok = f.q.item(sq); !f.ok {
			return
		}
		if it := &f.it; !it.Deadline.IsZero() && f.q.hasTTL() &&
			f.q.expiry.over(it.Seq, it.Deadline.UnixNano(), f.q.clock.Now().UnixNano(), true) {
			f.q.take(*it)
			f.over = append(f.over, *it)
			continue
		}
		if f.it.Seq <= f.q.mark {
			f.q.take(f.it)
		}
		return
	}
}

// end settles a message that was taken from where it was.
func (e *Engine) end(q *queueRuntime, f fate, seq uint64, bytes int) {
	if seq > q.cursor || q.hasTTL() || f.returns() || q.selective() { // an edge whose stream breaks now still holds what it returned
		q.gone[seq] = f.returns()
	}
	e.markStatsDirty(q)
	q.leaving++
	q.allAway.Add(1)
	if !f.returns() {
		q.ended++
	}
	q.leavingBytes += uint64(max(bytes, 0))
	e.control.settle(q.id, f, seq, bytes)
}

// kill ends a ready message that nobody has got.
func (e *Engine) kill(q *queueRuntime, f fate, it queue.Item) {
	bytes := unknownBytes
	if q.settings.MaxLengthBytes.Set {
		bytes = e.size(it.Ref)
	}
	if q.groups != nil {
		e.discard(q, f, it)
	}
	e.end(q, f, it.Seq, bytes)
}

// size is how long a message's body is.
func (e *Engine) size(ref queue.Ref) int {
	m, _, err := e.cfg.Log.Message(ref)
	if err != nil {
		e.logger.Error("cannot read a message from the log", "entry", ref.Index, "error", err)
		e.fail(err)
	}
	return len(m.Body)
}

// reserve asks for a Mark ahead of seq, before deliveries come to the end of
// what is reserved.
func (e *Engine) reserve(q *queueRuntime, seq uint64) {
	if q.marking || seq+markAhead/2 <= q.mark {
		return
	}
	q.marking = true
	id, to := q.id, seq+markAhead
	e.control.submit(queue.Mark{Queue: id, Seq: to}, func(queue.Answer) {
		if q := e.queues[id]; q != nil {
			q.marking = false
			q.mark = max(q.mark, to)
			e.schedule(q)
		}
	})
}

// pendingGet is a basic.get that waits for its answer.
type pendingGet struct {
	s     *sub // holds what it gets
	noAck bool
}

// serveGets responds to the waiting basic.get requests. It returns false if they must keep waiting.
func (e *Engine) serveGets(q *queueRuntime) bool {
	for len(q.gets) > 0 {
		g := q.gets[0]
		if !g.s.at.attached {
			q.gets = q.gets[1:] // it asks again when it is back
			continue
		}
		hand := e.handTo
		if q.groups != nil {
			hand = e.getGrouped
		}
		d, ok := hand(q, g.s)
		if !ok && q.groups != nil && q.groups.budget.spent() {
			return false // the next pass continues the search
		}
		if !ok && q.groups == nil && e.found.unreadable {
			return false // the queue is not empty
		}
		if !ok && q.marking && e.readyCount(q) > 0 {
			return false // there is one, and it may be delivered as soon as the Mark is committed
		}
		if ok && !g.noAck && !e.cfg.Log.Leased() {
			e.settleDelivery(q, g.s, d.Seq, Unseen)
			e.later(q, leaseRetry)
			return false
		}
		q.gets = q.gets[1:]
		got := Got{Sub: g.s.id}
		e.countGet(q, g.noAck, ok, d.Redelivered)
		if ok {
			got = Got{Sub: g.s.id, OK: true, Delivery: d, Remaining: e.readyCount(q)}
		}
		if ok && g.s.afterCommit() {
			e.control.deliver(g.s, got)
		} else {
			g.s.at.out.Send(got)
		}
	}
	return true
}

// readyCount counts the messages that wait for a consumer.
func (e *Engine) readyCount(q *queueRuntime) (n uint64) {
	e.cfg.Log.Locked(func(st *queue.State) {
		if sq := st.Queue(q.id); sq != nil {
			n = q.ready(sq)
		}
	})
	return n
}

// unacked counts the messages that consumers hold or whose settlement is not applied yet.
func (e *Engine) unacked(q *queueRuntime) (n uint64) {
	e.cfg.Log.Locked(func(st *queue.State) {
		if sq := st.Queue(q.id); sq != nil {
			n = q.away(sq)
		}
	})
	return n
}
