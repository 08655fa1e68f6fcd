package edge

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/broker/consume"
	"github.com/warrenmq/warren/internal/inflight"
	"github.com/warrenmq/warren/internal/wait"
)

// Deliveries receives a subscription's messages. Deliver is called by one goroutine at a time, in order, and must not
// block.
type Deliveries interface {
	Deliver(ds []leader.Delivery)
	Cancelled(err error) // the queue is gone
}

// subscription is the edge's state for one consumer or one basic.get.
type subscription struct {
	// A move of the queue changes a and id, so read them only after lock. A stream never moves.
	a    *attachment
	id   uint64
	home atomic.Pointer[attachment] // equals a

	queue    queue.ID
	consumer leader.Consumer // the initial settings
	sink     consume.Sink
	direct   *directRead // nil unless this node reads the stream from a replica

	// guarded by a.mu
	state     subState
	messages  int                  // credit left
	bytes     int64                // credit left
	unacked   leader.RequeueCounts // requeue count of each unacknowledged message, by sequence number
	next      uint64               // next sequence number for a stream consumer or browser; 0 if not known yet
	active    bool                 // false while another consumer is the single active consumer
	limited   bool                 // see leader.Delivery.UnackedLimited
	queued    bool
	requested bool                                // whether Subscribe or Get was sent over the current link
	outcomes  [leader.Interrupt + 1][]leader.Span // not sent yet
	credit    leader.Credit                       // not sent yet
	cancel    bool                                // not sent yet
	last      uint64                              // number of the subscription's last settlement

	modified      []leader.Settle // unsent outcomes from Modify, or from before a move; they have no settlement numbers yet
	drains        []drainRequest  // awaiting a response
	drainSent     bool            // whether drains[0] was sent over the current link
	releaseSent   bool            // whether Release was sent over the current link
	peakCredit    int             // highest message credit so far; if the initial credit was 0, credit counts as low at half of this peak
	activeChanged func(bool)      // may be nil

	records recordLimit
	memory  *inflight.Holder // nil if it is unlimited, or once deliveries have ended

	// closing is set once s is released, or is about to be.
	closing bool
	// resumed is set if the link changed while messages were unacknowledged. The leader may have given them to another consumer.
	resumed bool
	// heldUntilDeleted is set if s still held its unacknowledged messages when the queue was deleted, so no other consumer got them.
	heldUntilDeleted bool

	history   history // where the sequence numbers are from; see attachment.announcedAt for a direct consumer
	departure departure
	arrived   bool   // the subscription has come from another group, and is not resumed yet
	checked   uint64 // the latest move for which relocations.resuming has sent an empty settlement
	probe     uint64 // the number of that settlement, or 0 while it is unsent

	outcome chan error      // result of Subscribe
	ended   chan struct{}   // closed when Cancel is done
	got     chan leader.Got // result of Get

	rateDeadline time.Time // see inflight.Get; a repeated Get keeps it
}

type subState uint8

const (
	subscribing subState = iota + 1 // waiting for the response to Subscribe
	getting                         // waiting for the response to Get
	consuming                       // receiving deliveries
	cancelling                      // waiting for the response to Cancel
	holding                         // no more deliveries; unacknowledged messages can still be settled
	releasing                       // everything is settled; waiting for the commit
	released                        // finished
)

// Consume starts deliveries of a queue to sink, and charges them to m.
func (e *Edge) Consume(ctx context.Context, id queue.ID, c leader.Consumer, m *inflight.Holder, sink Deliveries) (*Subscription, error) {
	if c.Start.From != 0 && !c.Browse && e.readsReplicas() {
		return e.subscribeStream(ctx, id, c, m, consume.SinkOf(sink))
	}
	return e.subscribe(ctx, &subscription{queue: id, consumer: c, memory: m, sink: consume.SinkOf(sink)})
}

// subscribe registers a consumer at the queue's leader.
func (e *Edge) subscribe(ctx context.Context, s *subscription) (*Subscription, error) {
	if err := e.begin(s, subscribing); err != nil {
		return nil, err
	}
	select {
	case err := <-s.outcome:
		if err != nil {
			return nil, err
		}
		return &Subscription{s}, nil
	case <-ctx.Done():
		(&Subscription{s}).Release(leader.Interrupt)
		return nil, errors.Join(leader.ErrUnavailable, ctx.Err())
	}
}

// Fetch gets one message from a queue. If no message is ready, got.OK is false. Unless r.NoAck is set, the caller must settle the message
// through the returned Subscription.
func (e *Edge) Fetch(ctx context.Context, id queue.ID, r inflight.Get) (got leader.Got, held *Subscription, err error) {
	s := &subscription{queue: id, consumer: leader.Consumer{NoAck: r.NoAck}, memory: r.Memory, rateDeadline: r.RateDeadline}
	if err := e.begin(s, getting); err != nil {
		return got, nil, err
	}
	held = &Subscription{s}
	select {
	case got = <-s.got:
	case <-ctx.Done():
		held.Release(leader.Interrupt)
		select {
		case late := <-s.got: // the message arrived just before the release, and is dropped here
			_, cost := leader.CostOf(late)
			r.Memory.Release(cost)
		default:
		}
		return got, nil, errors.Join(leader.ErrUnavailable, ctx.Err())
	}
	if got.Err != nil || !got.OK || r.NoAck {
		held.Release(leader.Interrupt)
		held = nil
	}
	return got, held, got.Err
}

// begin completes a new subscription and registers it with the attachment for the queue's Target.
func (e *Edge) begin(s *subscription, state subState) (err error) {
	t, ok := e.target(s.queue)
	if !ok {
		return leader.ErrNoQueue
	}
	if s.a, err = e.attachment(t); err != nil {
		return errors.Join(leader.ErrUnavailable, err)
	}
	s.id = e.subs.Add(1)
	if state == subscribing {
		s.consumer.Since = time.Now()
	}
	s.state, s.messages, s.bytes = state, s.consumer.Messages, s.consumer.Bytes
	s.outcome, s.ended, s.got = make(chan error, 1), make(chan struct{}), make(chan leader.Got, 1)
	if state == subscribing && e.cfg.VHostOf != nil {
		s.records.vhost = e.cfg.VHostOf(s.queue)
	}
	return s.a.add(s)
}

// Subscription is a channel's handle on a consumer, or on a message from basic.get.
type Subscription struct{ s *subscription }

var _ consume.Subscription = (*Subscription)(nil)

// reads reports whether s is a stream consumer or a browser. Both only read messages, so their acks settle nothing.
func (s *subscription) reads() bool { return s.consumer.Start.From != 0 }

// Settle acknowledges, rejects or requeues deliveries. It never blocks.
func (h *Subscription) Settle(kind leader.Outcome, ranges []queue.Range) {
	s := h.s
	if s.reads() {
		s.settleRead(kind, ranges...)
		return
	}
	s.lock()
	defer s.a.mu.Unlock()
	s.recordOutcomes(kind, ranges)
}

// Credit adjusts how many messages and bytes the leader may send. Negative values reduce the credit.
func (h *Subscription) Credit(messages int, bytes int64) {
	s := h.s
	s.lock()
	defer s.a.mu.Unlock()
	if s.state != consuming && s.state != subscribing {
		return
	}
	low := messages < 0 || bytes < 0 || (s.consumer.Messages >= 0 && s.messages*2 <= s.consumer.Messages) || s.bytes*2 <= s.consumer.Bytes
	if s.consumer.Messages == 0 {
		s.peakCredit = max(s.peakCredit, s.messages+messages)
		low = low || s.messages*2 <= s.peakCredit
	}
	s.messages += messages
	s.bytes += bytes
	s.passCredit(messages, bytes, low)
	s.limitRecords()
}

// passCredit gives credit to the sender of the deliveries, which is the leader or this node's stream pump. The caller holds a.mu.
func (s *subscription) passCredit(messages int, bytes int64, urgent bool) {
	if s.direct != nil {
		s.direct.signal()
		return
	}
	s.credit.Messages += messages
	s.credit.Bytes += bytes
	s.a.queue(s, urgent)
}

// Cancel stops deliveries. Delivered messages stay unacknowledged. Even if Cancel fails, Deliver is not called after Cancel returns.
func (h *Subscription) Cancel(ctx context.Context) error {
	s := h.s
	s.lock()
	if s.state != consuming {
		s.a.mu.Unlock()
		return nil
	}
	s.state, s.cancel = cancelling, true
	s.direct.stop(errReaderClosed)
	s.hurry()
	s.a.queue(s, true)
	s.a.mu.Unlock()
	if wait.On(ctx, s.ended) {
		return nil
	}
	s.lockEvents()
	defer s.a.events.Unlock()
	defer s.a.mu.Unlock()
	if s.state == cancelling {
		s.state = holding
	}
	return errors.Join(leader.ErrUnavailable, ctx.Err())
}

// MarkClosing announces that Release will follow the next Cancel. See leader.Cancel.Closing.
func (h *Subscription) MarkClosing() {
	s := h.s
	s.lock()
	defer s.a.mu.Unlock()
	s.closing = true
}

// Active reports whether this consumer receives messages. It returns false for a standby on a single-active-consumer queue.
func (h *Subscription) Active() bool {
	s := h.s
	s.lock()
	defer s.a.mu.Unlock()
	return s.active && s.state == consuming
}

// Release ends the subscription and requeues its unacknowledged messages with the given outcome. The outcome determines whether they count
// as failed deliveries.
func (h *Subscription) Release(held leader.Outcome) {
	s := h.s
	s.lock()
	defer s.a.mu.Unlock()
	s.release(held)
}

// Released waits until the leader has confirmed Release and stopped delivering to the subscription. It returns early if the link breaks.
// That is safe, because a disconnected edge gets no deliveries and reports the release as soon as it reconnects.
func (h *Subscription) Released(ctx context.Context) error {
	for {
		h.s.lock()
		a := h.s.a
		if _, waits := a.pendingCancels[h.s.id]; !waits {
			a.mu.Unlock()
			return nil
		}
		progress := a.progressing()
		a.mu.Unlock()
		if !wait.On(ctx, progress) {
			return errors.Join(leader.ErrUnavailable, ctx.Err())
		}
	}
}

// release requeues all unacknowledged messages. The caller holds a.mu.
func (s *subscription) release(held leader.Outcome) {
	if s.state >= releasing {
		return
	}
	s.endMemory()
	s.direct.stop(errReaderClosed)
	if s.state == consuming || s.state == subscribing {
		s.cancel = true
	}
	if s.state == consuming && s.a.link != nil && !s.arrived {
		s.a.pendingCancels[s.id] = struct{}{}
	}
	for seq := range s.unacked.All() {
		s.recordOutcome(held, seq)
	}
	s.state, s.closing = releasing, true
	s.a.releasing++
	s.hurry()
	s.a.queue(s, true)
}

// recordOutcomes records the outcome of deliveries. The caller holds a.mu.
func (s *subscription) recordOutcomes(kind leader.Outcome, ranges []queue.Range) {
	for _, r := range ranges {
		for seq := r.First; seq <= r.Last; seq++ {
			s.recordOutcome(kind, seq)
		}
	}
	s.limitRecords()
	if s.state == holding && s.sink == nil && s.unacked.Len() == 0 {
		s.state = releasing // this subscription existed only to hold a basic.get message, which is now settled
		s.a.releasing++
	}
	s.a.returns = s.a.returns || (kind.Basic() != leader.Ack && kind != leader.Unseen)
	last := s.unacked.Len() == 0
	s.a.pacer.Recorded(last)
	if last && s.state == holding { // a canceled consumer's message groups cannot pass to another consumer until its last ack is committed
		s.hurry()
	}
	// Without credit, no delivery can add to these outcomes, so only the leader can gather them with others.
	stalled := last && s.consumer.Messages >= 0 && s.messages <= 0
	s.a.queue(s, stalled || s.limited || kind == leader.Unseen)
}

// recordOutcome records the outcome of one message. It ignores a message not held by s. The caller holds a.mu.
func (s *subscription) recordOutcome(kind leader.Outcome, seq uint64) {
	if returned, ok := s.unacked.Lookup(seq); ok {
		s.unacked.Delete(seq)
		s.outcomes[kind] = appendSpan(s.outcomes[kind], seq, returned)
	}
}

// clearPendingCredit resets the unsent credit after that credit has been put in a request. The caller holds a.mu.
func (s *subscription) clearPendingCredit() { s.credit = leader.Credit{} }

// flush appends the unsent requests of s to requests. The caller holds a.mu.
func (s *subscription) flush(requests []leader.Request, maxDelay time.Duration) []leader.Request {
	if s.queued = false; s.state == released {
		return requests
	}
	requests = s.flushArrived(requests)
	if (s.state == subscribing || s.state == getting) && !s.requested {
		requests = append(requests, s.startRequest())
	}
	requests = s.numberModified(requests)
	for kind, spans := range s.outcomes {
		if len(spans) > 0 && leader.Outcome(kind) != leader.Unseen {
			requests = append(requests, s.newSettle(leader.Outcome(kind), maxDelay))
		}
	}
	requests = s.flushCancel(s.appendProgress(requests))
	if len(s.outcomes[leader.Unseen]) > 0 { // requeue undelivered messages only after the Cancel, or the leader could send them straight back to s
		requests = append(requests, s.newSettle(leader.Unseen, maxDelay))
	}
	if c := s.credit; c.Messages != 0 || c.Bytes != 0 {
		c.Sub = s.id
		requests = append(requests, c)
		s.clearPendingCredit()
	}
	requests = s.flushDrain(requests)
	return s.flushRelease(requests)
}

// flushRelease appends the Release request once the settlements of s are committed. The leader releases the holder of a basic.get message
// sooner, because each holder slows the queue's deliveries. The edge keeps s until the commit, to resume it. The caller holds a.mu.
func (s *subscription) flushRelease(requests []leader.Request) []leader.Request {
	if s.state != releasing {
		return requests
	}
	if !s.releaseSent && (s.sink == nil || s.committed()) {
		s.releaseSent = true
		requests = append(requests, leader.Release{Sub: s.id})
	}
	if s.committed() {
		s.finishRelease()
	}
	return requests
}

// finishRelease forgets s. The caller holds a.mu.
func (s *subscription) finishRelease() {
	delete(s.a.subs, s.id)
	s.state = released
	s.a.releasing--
	s.releaseRecords()
}

// newSettle turns the unsent outcomes of one kind into a numbered Settle request. The caller holds a.mu.
func (s *subscription) newSettle(kind leader.Outcome, maxDelay time.Duration) leader.Settle {
	settle := s.number(leader.Settle{Sub: s.id, Queue: s.queue, Answer: kind, Spans: s.outcomes[kind]})
	s.outcomes[kind] = nil
	settle.MaxDelay = maxDelay // not in the copy in a.unsettled, because a resent settlement has already waited
	return settle
}

// number assigns the next sequence number to a settlement and tracks the settlement until it commits. The caller holds a.mu.
func (s *subscription) number(settle leader.Settle) leader.Settle {
	s.a.number++
	s.last, settle.Number = s.a.number, s.a.number
	s.a.unsettled = append(s.a.unsettled, settle)
	return settle
}

// flushCancel appends any pending Cancel request. The Cancel must follow the requeue requests, so that the next single active consumer gets
// the requeued messages first. The caller holds a.mu.
func (s *subscription) flushCancel(requests []leader.Request) []leader.Request {
	if !s.cancel {
		return requests
	}
	s.cancel = false
	return append(requests, leader.Cancel{Sub: s.id, Closing: s.closing})
}

// committed reports whether all settlements that s has sent are committed. The caller holds a.mu.
func (s *subscription) committed() bool {
	return len(s.a.unsettled) == 0 || s.last < s.a.unsettled[0].Number
}

// startRequest returns the Subscribe or Get request that starts s. The caller holds a.mu.
func (s *subscription) startRequest() leader.Request {
	s.requested = true
	if s.state == getting {
		return leader.Get{Sub: s.id, Queue: s.queue, NoAck: s.consumer.NoAck, RateWait: max(time.Until(s.rateDeadline), 0)}
	}
	return leader.Subscribe{Sub: s.id, Queue: s.queue, Consumer: s.takeCredit()}
}

// takeCredit returns the consumer's settings and current credit for a Subscribe or Resume request, and clears the unsent credit. If the
// message credit is negative, it reports 0, because those requests treat a negative value as unlimited. A later Credit request carries the
// deficit. The caller holds a.mu.
func (s *subscription) takeCredit() leader.Consumer {
	s.clearPendingCredit()
	c := s.consumer
	if c.Messages >= 0 {
		usable := s.messages - s.records.withheld
		c.Messages, s.credit.Messages = max(usable, 0), min(usable, 0)
	}
	c.Bytes = s.bytes
	if s.direct != nil { // the credit and the filters stay on this node
		c.Direct, c.Messages, c.Bytes, c.Filter, c.StreamFilter = true, 0, 0, "", nil
		s.clearPendingCredit()
	}
	if s.next > 0 {
		c.Start = leader.Start{From: leader.FromSeq, Seq: s.next}
	}
	return c
}

// delivered records incoming deliveries, or requeues them if the consumer has stopped. The caller holds a.mu.
func (s *subscription) delivered(list []leader.Delivery, lease *leader.Lease) (consume.Sink, []leader.Delivery) {
	if s.state != consuming && s.state != cancelling {
		if s.consumer.NoAck || s.state == released || s.reads() {
			return nil, nil
		}
		for _, d := range list {
			s.outcomes[leader.Unseen] = appendSpan(s.outcomes[leader.Unseen], d.Seq, d.Returned)
		}
		s.a.queue(s, true)
		return nil, nil
	}
	for i := range list {
		s.messages--
		s.bytes -= list[i].Cost()
		if s.reads() {
			s.next = list[i].Seq + 1
		} else if !s.consumer.NoAck {
			s.unacked.Set(list[i].Seq, list[i].Returned)
			list[i].Lease, s.limited = lease, list[i].UnackedLimited
		}
	}
	if s.reads() && !s.consumer.NoAck {
		s.records.read += len(list)
	}
	s.limitRecords()
	return s.sink, list
}

// subscribed handles the response to Subscribe. The caller holds a.mu.
func (s *subscription) subscribed(ev leader.Subscribed) {
	if ev.Err != nil {
		s.state = released
		delete(s.a.subs, s.id)
	} else {
		s.state, s.active, s.next = consuming, ev.Active, ev.Next
	}
	s.outcome <- ev.Err
}

// gotten handles the response to Get. The caller holds a.mu.
func (s *subscription) gotten(got leader.Got, lease *leader.Lease) {
	s.state = holding
	if got.OK && !s.consumer.NoAck {
		s.unacked.Set(got.Delivery.Seq, got.Delivery.Returned)
		got.Delivery.Lease = lease
	}
	s.endMemory()
	s.got <- got
}

// cancelled handles the end of deliveries. The cause is either Cancel or the removal of the queue. The caller holds a.mu.
func (s *subscription) cancelled(err error) (consume.Sink, error) {
	if err != nil {
		s.heldUntilDeleted = errors.Is(err, leader.ErrNoQueue) && !s.resumed && s.state < releasing
		delete(s.a.subs, s.id)
		s.direct.stop(err)
		defer s.a.progressed()
		return s.abandoned(), err
	}
	if s.state == cancelling {
		s.state = holding
		close(s.ended)
	}
	return nil, nil
}

// abandoned ends s without contacting the leader. It returns the consumer to notify, or nil. The caller holds a.mu.
func (s *subscription) abandoned() consume.Sink {
	s.endMemory()
	s.direct.stop(leader.ErrNoQueue)
	state := s.state
	if state == releasing {
		s.a.releasing--
	}
	s.state = released
	s.unacked = leader.RequeueCounts{}
	s.releaseRecords()
	switch state {
	case subscribing:
		s.outcome <- leader.ErrNoQueue
	case getting:
		s.got <- leader.Got{Sub: s.id, Err: leader.ErrNoQueue}
	case cancelling:
		close(s.ended)
	case consuming:
		return s.sink
	}
	return nil
}
