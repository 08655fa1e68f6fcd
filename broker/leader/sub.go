package leader

import (
	"slices"

	"github.com/warrenmq/warren/broker/leader/internal/dispatch"
	"github.com/warrenmq/warren/broker/leader/internal/seqs"
	"github.com/warrenmq/warren/broker/leader/internal/tracker"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
)

// sub is a subscription: a consumer, a browser, or the holder of the messages from basic.get. A sub implements dispatch.Sink and forwards
// every delivery to the edge.
type sub struct {
	dispatch.Consumer
	id       uint64
	at       *attachment
	q        *queueRuntime
	list     []Delivery // deliveries collected for the next Deliveries event
	deferred int        // the number of delivery events that are waiting for a commit
	fresh    bool       // subscribed before this new leader knew all consumers; canceled if an exclusive consumer resumes later
	leaving  bool       // a longSettlement settles all deliveries of s, so a resumed subscription must not take them over
	notified bool       // s is counted in q.direct

	reservation *reservation // nil unless s has reserved memory or waits for it
}

func newSub(at *attachment, id uint64, q *queueRuntime, c Consumer, active bool) *sub {
	s := &sub{id: id, at: at, q: q}
	s.Consumer = dispatch.Consumer{
		Holder: tracker.Holder{Tag: c.Tag, Edge: tracker.Edge(at.edge)}, Sink: s, Connected: &at.attached,
		NoAck: c.NoAck, Exclusive: c.Exclusive, Browse: c.Browse, Direct: c.Direct, Priority: c.Priority, Since: c.Since,
		Filter: c.Filter, StreamFilter: c.StreamFilter,
		Counted: c.Messages >= 0, Messages: c.Messages, Bytes: c.Bytes, Active: active,
	}
	if c.Start.From != 0 {
		s.Start = c.Start.position
	}
	return s
}

// position returns the sequence number at which a stream consumer or browser starts. The caller holds the state's lock.
func (s Start) position(sq *queue.Queue) uint64 {
	switch s.From {
	case FromFirst:
		return sq.First()
	case FromLast:
		return max(sq.First(), sq.NextSeq()-1-sq.Unused())
	case FromSeq:
		return max(s.Seq, 1)
	case FromTime:
		return sq.Since(s.At)
	}
	return sq.NextSeq()
}

func (s *sub) deliveryOf(d *dispatch.Delivery) Delivery {
	settings := &s.q.settings
	return Delivery{
		Seq: d.Seq, Redelivered: d.Redelivered, UniqueJob: settings.UniqueJobs && !settings.WhileWaiting,
		UnackedLimited: settings.MaxUnacked > 0, Returned: d.Returned, Failed: d.Failed, Message: d.Message,
	}
}

func (s *sub) Append(d dispatch.Delivery, more int) {
	if s.list == nil {
		s.list = make([]Delivery, 0, 1+more)
	}
	s.list = append(s.list, s.deliveryOf(&d))
	s.spend(dispatch.Cost(&d.Message))
}

// Send sends the collected deliveries. It first rechecks the Raft lease, which may have expired during slow reads or a process pause. A
// no-ack delivery skips the check: it is sent only after a commit that keeps other leaders from delivering it.
func (s *sub) Send() bool {
	list := s.list
	s.list = nil
	if len(list) == 0 {
		return true
	}
	if !s.NoAck && !s.q.e.log.Leased() {
		s.refundWindow(Deliveries{List: list})
		s.withhold(list)
		return false
	}
	s.count(list, stats.Deliver, stats.DeliverNoAck, s.NoAck)
	s.q.e.deliveryEvents.Add(1)
	if s.isPresettled(list) {
		s.sendPresettled(Deliveries{Sub: s.id, List: list})
	} else {
		s.startJobs(list...)
		s.deliver(Deliveries{Sub: s.id, List: list})
	}
	return true
}

func (s *sub) SendRead(position uint64) {
	if len(s.list) > 0 {
		if !s.Browse {
			s.count(s.list, stats.Deliver, stats.DeliverNoAck, s.NoAck)
		}
		s.q.e.deliveryEvents.Add(1)
		s.at.out.Send(Deliveries{Sub: s.id, List: s.list})
		s.list = nil
	}
	if position != 0 {
		s.at.out.Send(Position{Sub: s.id, Next: position})
	}
}

func (s *sub) SendGot(d dispatch.Delivery, noAck bool) bool {
	if !noAck && !s.q.e.log.Leased() {
		s.takeBack(d.Seq)
		return false
	}
	s.q.e.deliveryEvents.Add(1)
	got := Got{Sub: s.id, OK: true, Delivery: s.deliveryOf(&d), Remaining: s.q.msgs.ReadyCount()}
	s.count([]Delivery{got.Delivery}, stats.Get, stats.GetNoAck, noAck)
	s.spend(got.Delivery.Cost())
	s.startJobs(got.Delivery)
	s.deliver(got)
	s.endReservation()
	return true
}

func (s *sub) SendEmpty() {
	s.q.Count(stats.GetEmpty, 1)
	s.at.out.Send(Got{Sub: s.id})
}

func (s *sub) SendActive(active bool) { s.at.out.Send(Active{Sub: s.id, Active: active}) }

func (s *sub) CancelFiltered() {
	s.q.e.cfg.Logger.Warn("consumer canceled: it has a filter, and its queue now has message groups or a fair key",
		"vhost", s.q.settings.VHost, "queue", s.q.settings.Name, "consumer", s.Tag)
	s.sendCancelled(ErrFilterWithGroups)
	delete(s.at.subs, s.id)
	s.release()
}

// sendCancelled sends a Cancelled event. The event follows any deliveries still waiting for a commit.
func (s *sub) sendCancelled(err error) {
	if event := (Cancelled{Sub: s.id, Err: err}); s.awaitsCommit() {
		s.q.e.control.send(s.at, event)
	} else {
		s.at.out.Send(event)
	}
}

// count adds deliveries to the queue's statistics.
func (s *sub) count(list []Delivery, event, noAckEvent stats.Event, noAck bool) {
	if noAck {
		event = noAckEvent
	}
	s.q.Count(event, len(list))
	for i := range list {
		if list[i].Redelivered {
			s.q.events[stats.Redeliver]++
		}
	}
}

// awaitsCommit reports whether deliveries to s must wait for a commit. A no-ack delivery waits until its removal is committed, so that a
// new leader cannot deliver it again. For the exception, see presettling. To keep the order, a delivery also waits behind any earlier
// waiting delivery.
func (s *sub) awaitsCommit() bool { return s.NoAck || s.deferred > 0 || s.q.awaitsCommit() }

// awaitsCommit reports whether all deliveries of the queue must wait for a commit. In a reject-publish queue, they wait for the
// unacknowledged totals to commit, so that later publishes see the freed capacity. See also queue.StartJobs.
func (q *queueRuntime) awaitsCommit() bool {
	return q.msgs.ReportsUnacked() || q.dispatch.AwaitsCommit() || q.releasing() || q.startsJobs
}

// startJobs adds the command that frees the IDs of deliveries, if the queue takes an ID only while its job waits.
func (s *sub) startJobs(list ...Delivery) {
	if slices.ContainsFunc(list, func(d Delivery) bool { return d.Seq >= s.q.msgs.Next() }) { // the message is newer than s.q.settings
		s.q.e.store.With(s.q.id, func(sq *queue.Queue) { s.q.startsJobs = sq.Settings().WhileWaiting })
	}
	if s.NoAck || !s.q.startsJobs {
		return
	}
	start := queue.StartJobs{Queue: s.q.id}
	for i := range list {
		start.Ranges = seqs.Append(start.Ranges, list[i].Seq)
	}
	s.q.e.control.Submit(start, nil)
}

// deliver sends an event with deliveries, now or after the next commit.
func (s *sub) deliver(event Event) {
	if !s.NoAck {
		s.q.withdrawOffer()
	}
	if !s.awaitsCommit() {
		s.at.out.Send(event)
		return
	}
	s.deferred++
	c := &s.q.e.control
	c.events = append(c.events, deferred{s.at, event, s})
}

// sendDeferred sends deliveries that were waiting for a commit. Deliveries that need an ack are sent only if the Raft lease is still valid,
// because it may have expired since the commit, for example during a process pause.
func (s *sub) sendDeferred(event Event) {
	withheld := s.Withheld()
	s.deferred--
	s.SetWithheld(withheld && s.deferred > 0)
	if len(s.q.drains) > 0 {
		s.q.Schedule()
	}
	if !s.at.attached {
		return
	}
	if _, reserves := event.(Reserve); reserves || s.NoAck || (!withheld && s.q.e.log.Leased()) {
		s.at.out.Send(event)
		return
	}
	s.refundWindow(event)
	if s.at.subs[s.id] != s {
		return // s was released, and its messages were requeued
	}
	switch event := event.(type) {
	case Deliveries:
		s.withhold(event.List)
		s.SetWithheld(s.q.dispatch.Traits().StrictOrder && s.deferred > 0)
	case Got:
		s.takeBack(event.Delivery.Seq)
		s.q.dispatch.RetryGet(&s.Consumer)
	}
}

// takeBack makes a message ready again instead of sending it. It is called when the Raft lease is lost, because another leader may already
// have delivered the message to a different consumer.
func (s *sub) takeBack(seq uint64) {
	tracker.TakeBack(s.q.msgs, &s.Holder, seq)
	s.q.ScheduleIn(leaseRetry)
}

// withhold makes the messages of unsent deliveries ready again, and refunds their credit.
func (s *sub) withhold(list []Delivery) {
	for i := range list {
		s.takeBack(list[i].Seq)
		s.Refund(&list[i].Message)
	}
}

// deactivate ends the deliveries to s.
func (s *sub) deactivate() {
	s.endReservation()
	s.q.direct.remove(s)
	if !s.Active {
		return
	}
	s.q.dispatch.Cancel(&s.Consumer)
	s.q.withdrawOffer() // not in the next pass: the edge may learn before it that the consumer has ended
	if !s.Browse && !s.q.Removed() {
		s.q.Schedule()
		s.q.abandoned()
	}
}

// release ends s and requeues its unacknowledged messages through the log.
func (s *sub) release() {
	s.requeueAll()
	s.q.dispatch.Remove(&s.Consumer, nil)
	s.deactivate()
}
