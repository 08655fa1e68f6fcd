package mqtt

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/unacked"
	"github.com/warrenmq/warren/broker/internal/xdeath"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/convert"
	"github.com/warrenmq/warren/broker/protocol/mqtt/internal/digest"
	"github.com/warrenmq/warren/broker/protocol/mqtt/internal/fifo"
	"github.com/warrenmq/warren/broker/protocol/mqtt/internal/seqset"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/backoff"
	"github.com/warrenmq/warren/internal/broker/consume"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	consumerTag = "mqtt"
	// attachTimeout limits the wait for a queue leader or for the removal of the previous connection's consumer. It is long enough for a
	// leader to drop the consumers of an unreachable node.
	attachTimeout = time.Minute
	attachRetry   = 20 * time.Millisecond
	// qos0Credit is the extra prefetch for a session's queue, granted once the queue has delivered a QoS 0 message. The client's in-flight
	// limit does not apply to QoS 0, so the consumer can prefetch beyond that limit.
	qos0Credit = 256
)

// source is a consumer of the session's queue or of a shared subscription's queue. It is guarded by outbox.mu.
type source struct {
	box        *outbox
	subscriber *core.Subscriber
	sub        core.Subscription // nil until source.attach succeeds
	share      *subscription     // nil for the session's queue
	decoder    convert.Decoder

	pending  fifo.List[leader.Delivery] // not sent yet
	inFlight int
	// finished holds the sequence numbers of the messages completed on this connection. The queue may redeliver these messages after losing
	// contact with this node, but the client must not receive them twice.
	finished   seqset.Set
	handover   handoverState
	reclaiming reclaimState

	// Pending until the next flush.
	outcome leader.Outcome
	settled []queue.Range
	credit  int
	bytes   int64

	widened  bool // whether qos0Credit has been granted
	leaving  bool // set after an unsubscribe; the source is released once no message is in flight
	released bool
}

var _ consume.Sink = (*source)(nil)

// newSource returns a source for the named queue. It fails if the client may not consume from the queue.
func (c *conn) newSource(ctx context.Context, name string, o core.ConsumeOptions) (*source, error) {
	o.Tag, o.SkipsSeen = consumerTag, true
	subscriber, err := c.core.NewSubscriber(ctx, name, o)
	if err != nil {
		return nil, err
	}
	return &source{box: &c.box, subscriber: subscriber, decoder: convert.Decoder{Converter: c.server.converter}}, nil
}

// add starts consuming from the queue of s. If wait is set, the first attempt to subscribe is synchronous. Further attempts run in the
// background, so the client can still publish and ping.
func (b *outbox) add(ctx context.Context, s *source, wait bool) {
	attached := wait && s.tryAttach(ctx) == nil
	b.mu.Lock()
	defer b.mu.Unlock()
	b.sources = append(b.sources, s)
	if !attached {
		b.conn.spawn(s.attach)
	}
}

// attach subscribes to the queue, retrying as needed. A session's queue has an exclusive consumer, so attach succeeds only after the
// previous connection's consumer is gone. The leader delivers nothing until that consumer's messages are requeued, so they come first.
func (s *source) attach(ctx context.Context) {
	deadline := time.Now().Add(attachTimeout)
	retry := backoff.Exponential{First: attachRetry, Limit: 10 * attachRetry}
	for {
		err := s.tryAttach(ctx)
		if err == nil || ctx.Err() != nil {
			return
		}
		temporary := errors.Is(err, leader.ErrExclusive) || errors.Is(err, leader.ErrUnavailable) || errors.Is(err, leader.ErrNotLeading)
		if !temporary || time.Now().After(deadline) {
			s.fail(fmt.Errorf("consume from the subscription's queue: %w", err))
			return
		}
		wait.Sleep(ctx, retry.Next())
	}
}

func (s *source) tryAttach(ctx context.Context) error {
	sub, err := s.subscriber.Subscribe(ctx, s.subscriber.Prefetch, s.subscriber.Window, s)
	s.box.mu.Lock()
	defer s.box.mu.Unlock()
	early := s.pending
	s.pending = (fifo.List[leader.Delivery]{})
	if err != nil {
		return err
	}
	s.sub = sub
	if s.released {
		s.pending = early
		s.release()
		return nil
	}
	s.subscriber.Memory.OnReclaim(s.reclaim)
	s.box.replay.notify()
	s.receive(early.All())
	return nil
}

// Deliver implements consume.Sink.
func (s *source) Deliver(ds []leader.Delivery) {
	s.box.mu.Lock()
	defer s.box.mu.Unlock()
	if s.sub == nil {
		for _, d := range ds {
			s.pending.Push(d)
		}
	} else if !s.released {
		s.receive(ds)
	} else {
		s.subscriber.Memory.Release(leader.TotalCost(ds))
	}
}

func (*source) Overtaken(uint64, bool) {}

// Cancelled implements consume.Sink.
func (s *source) Cancelled(err error) {
	s.fail(packet.Errorf(packet.ImplementationSpecificError, "deliveries from the subscription's queue %q have ended: %v", s.subscriber.Queue.Name, err))
}

// fail closes the connection with err, unless the client has already unsubscribed or the connection is closing.
func (s *source) fail(err error) {
	s.box.mu.Lock()
	defer s.box.mu.Unlock()
	if !s.leaving && !s.box.closed {
		s.box.conn.stop(err)
	}
}

func (s *source) receive(ds []leader.Delivery) {
	for i := range ds {
		if s.share == nil {
			s.box.queue.arrived(&ds[i])
		}
		if !s.absorb(&ds[i]) {
			s.pending.Push(ds[i])
		}
	}
	if s.share == nil {
		if pins := s.box.queue.pinPending(); len(pins) > 0 {
			s.box.conn.flows.submit(mqttstate.Update{Pin: pins}, s.box.conn.stopOnError)
		}
	}
	s.box.pump()
}

// absorb reports whether d is a redelivery of an in-flight or finished message. If so, it handles d without resending the message.
func (s *source) absorb(d *leader.Delivery) bool {
	if s.finished.Has(d.Seq) || (s.share == nil && s.box.queue.lingers(d.Seq)) {
		s.discard(d, leader.Ack)
		if s.share == nil {
			s.box.queue.completed(completion{seq: d.Seq, lease: d.Lease}, true)
		}
		return true
	}
	id, f, ok := s.findFlight(d)
	if !ok {
		return false
	}
	s.refund(d.Cost())
	if f.held { // the queue delivered this message twice, using two credits; the client's ack refunds one, so refund the other now
		s.credit++
	}
	f.held, f.lease = true, d.Lease
	s.box.flights[id] = f
	return true
}

func (s *source) findFlight(d *leader.Delivery) (uint16, flight, bool) {
	if s.share == nil {
		f, ok := s.box.flights[queueID(d.Seq)]
		return queueID(d.Seq), f, ok && f.seq == d.Seq
	}
	if d.Redelivered {
		for id, f := range s.box.flights {
			if f.from == s && f.seq == d.Seq {
				return id, f, true
			}
		}
	}
	return 0, flight{}, false
}

// sendNext sends or discards the first pending message. It returns false if there is none or the message must wait.
func (s *source) sendNext() bool {
	if s.sub == nil || s.pending.Len() == 0 || s.leaving {
		return false
	}
	d := s.pending.At(0)
	switch {
	case s.absorb(d):
	case s.share != nil:
		return s.sendShared(d)
	case !s.box.queue.send(d):
		return false
	}
	s.pending.Pop()
	return true
}

// send sends a message, or discards it if it is unmatched, expired or too large. dup means that an earlier connection may have sent the
// message. noted means that the session record lists the message, so the record needs an update when the message is finished.
func (s *source) send(d *leader.Delivery, m *convert.Message, g grant, dup, noted bool) {
	b := s.box
	it := publishItem(m, g, b.conn.server.node.Clock)
	// A redelivered QoS 0 message is still sent, without DUP. The client may never have received it, because a new leader also marks unsent
	// messages as redelivered.
	dup = dup && g.qos > 0
	it.from, it.cost, it.dup = s, d.Cost(), dup
	switch {
	case !g.matched, isSys(m.Topic) && !s.wasMoved(d): // a queued $SYS message comes from another protocol, or from an earlier release
		s.discard(d, leader.Skip)
	case isSys(m.Topic), !dup && b.expired(m.ExpiresAt), !b.conn.out.fits(&it):
		s.discard(d, leader.Reject)
	case g.qos == 0:
		s.write(d, &it)
		s.finished.Add(d.Seq)
		s.settle(d.Seq, leader.Ack)
		s.credit++
		if !s.widened && s.share == nil {
			s.widened, s.credit = true, s.credit+qos0Credit
		}
	default:
		it.id = queueID(d.Seq)
		if s.share != nil {
			it.id = b.localID()
		}
		f := flight{from: s, seq: d.Seq, lease: d.Lease, qos: g.qos, held: true, noted: noted}
		if g.qos == 2 && b.conn.flows.storesDigests {
			f.sum = digest.Of(d.Message.RoutingKey, d.Message.Body)
		}
		b.addFlight(it.id, f)
		s.write(d, &it)
	}
}

// wasMoved reports whether an operator has replayed or moved d to this queue. It must not be skipped, because it may be the last copy.
func (s *source) wasMoved(d *leader.Delivery) bool {
	return xdeath.WasMovedTo(&d.Message, s.subscriber.Queue.Name)
}

func (s *source) write(d *leader.Delivery, it *item) {
	b := s.box
	b.replay.observe(it)
	b.conn.core.TraceDelivery(s.subscriber.Queue.Name, &d.Message, d.Redelivered)
	b.conn.out.Send(*it, 0)
}

// discard settles a message without sending it, and refunds the message's credit.
func (s *source) discard(d *leader.Delivery, outcome leader.Outcome) {
	if outcome != leader.Interrupt {
		s.finished.Add(d.Seq)
	}
	s.settle(d.Seq, outcome)
	s.credit++
	s.refund(d.Cost())
}

// settle buffers an acknowledgement, rejection or requeue. A later flush forwards it to the queue.
func (s *source) settle(seq uint64, outcome leader.Outcome) {
	if outcome != s.outcome {
		s.flushSettlements()
		s.outcome = outcome
	}
	s.settled = unacked.AppendSeq(s.settled, seq)
}

func (s *source) flushSettlements() {
	if len(s.settled) > 0 {
		s.sub.Settle(s.outcome, s.settled)
		s.settled = nil
	}
}

// flush forwards settlements and credit to the queue. It batches byte credit into a few large grants.
func (s *source) flush() {
	s.flushSettlements()
	var bytes int64
	if s.bytes >= s.subscriber.Window/4 {
		bytes, s.bytes = s.bytes, 0
	}
	if s.credit > 0 || bytes > 0 {
		s.sub.Credit(s.credit, bytes)
		s.credit = 0
	}
}

// refund frees the memory of messages that were written or discarded. The next flush returns their byte credit.
func (s *source) refund(cost int64) {
	s.subscriber.Memory.Release(cost)
	s.bytes += cost
}

// written refunds the byte credit of messages once they are on the socket.
func (s *source) written(bytes int64) {
	s.box.mu.Lock()
	defer s.box.mu.Unlock()
	s.refund(bytes)
	if !s.box.closed && !s.released {
		s.flush()
	}
}

// finishLeaving releases an unsubscribed source if all its messages are acknowledged. It reports whether the source was released.
func (s *source) finishLeaving() bool {
	done := s.leaving && s.inFlight == 0 && !s.handover.running
	if done {
		s.release()
	}
	return done
}

// release ends the consumer and requeues its remaining messages as undelivered. The caller must first settle those sent to the client.
func (s *source) release() {
	s.released = true
	if s.sub != nil {
		if len(s.handover.retried) > 0 {
			s.returnPending()
		}
		for s.pending.Len() > 0 {
			d := s.pending.Pop()
			s.subscriber.Memory.Release(d.Cost())
		}
		s.flushSettlements()
		s.sub.Release(leader.Unseen)
		s.subscriber.Unlist()
	}
}

// A source prefetches messages beyond the client's in-flight limit. If the client is slow and other consumers need the memory of those
// messages, the source requeues them in three steps, which keep the messages in order:
//
//  1. It revokes its credit, so that the queue sends no more messages.
//  2. It waits for the deliveries that are already on their way, and then requeues all unsent messages.
//  3. It restores the credit once the client can accept a message.
type reclaimState struct {
	revoked  int  // message credit to restore in step 3
	draining bool // step 2 is waiting for the queue's leader
	counts   int  // number of sessionQueue.countReady calls that are waiting for the queue's leader
}

// reclaim starts to requeue the unsent messages. The caller must not hold outbox.mu.
func (s *source) reclaim() {
	if !s.box.conn.server.leadersDrain() {
		return
	}
	s.box.mu.Lock()
	defer s.box.mu.Unlock()
	r := &s.reclaiming
	if r.draining || !s.canRequeuePending() {
		return
	}
	if r.revoked == 0 {
		r.revoked = s.subscriber.Prefetch + qos0Credit // this is the most credit that a source can have
		s.sub.Credit(-r.revoked, 0)
	}
	r.draining = true
	s.sub.Drain(true, func(leader.Drained) { s.finishReclaim() })
}

// canRequeuePending reports whether s has unsent messages that it can requeue without changing their order. A handover may still put
// earlier messages back into s.pending, and a replay's count of ready messages would miss the messages requeued during the count.
func (s *source) canRequeuePending() bool {
	active := s.sub != nil && !s.leaving && !s.released && !s.box.closed
	return active && s.pending.Len() > 0 && !s.handover.running && s.reclaiming.counts == 0
}

// finishReclaim requeues the unsent messages. It is called after the last delivery has arrived.
func (s *source) finishReclaim() {
	s.box.mu.Lock()
	defer s.box.mu.Unlock()
	s.reclaiming.draining = false
	for s.canRequeuePending() {
		d := s.pending.Pop()
		alreadySent := s.absorb(&d) // after a leader change, a message can be both in flight and pending
		if !alreadySent {
			s.settle(d.Seq, s.unsentOutcome(d.Seq))
			s.credit++
			s.refund(d.Cost())
		}
	}
	s.box.pump()
}

// restoreCredit ends a reclaim if the client can accept a message. The next flush sends the credit.
func (s *source) restoreCredit() {
	if r := &s.reclaiming; r.revoked > 0 && !r.draining && s.box.hasRoom() {
		s.credit += r.revoked
		r.revoked = 0
	}
}
