package mqtt

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/convert"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xmaps"
)

// sweepDelay delays the removal of acknowledged messages from the session record, so that one update covers many messages.
const sweepDelay = 50 * time.Millisecond

// sessionQueue consumes from a session's own queue. It is guarded by outbox.mu.
//
// A durable session's record lists the messages that need special treatment if the queue redelivers them. A "released" message has been
// acknowledged with PUBREC, so a resend must use PUBREL instead of PUBLISH. A "pinned" message was in flight when the subscriptions
// changed, so a resend must use its original QoS. Each stays listed until it is known to have left the queue.
//
// PUBCOMP can arrive while the queue cannot take the acknowledgement, such as before a resumed session's consumer is attached. The record
// then marks the message as "completed" (mqttstate.Session.Completed), so that later connections send neither PUBLISH nor PUBREL.
//
// If the node fails before that mark is stored, PUBREL is repeated, which MQTT allows.
type sessionQueue struct {
	*source

	// resuming is true while the queue may be redelivering messages that an earlier connection sent. These are resent with the DUP flag.
	// Later redeliveries are sent as new messages, except that source.absorb drops those that this connection has already sent.
	resuming bool
	before   *subscriptions   // the subscriptions as of CONNECT, which resends are matched against; nil unless they changed while resuming
	pinned   map[uint64]uint8 // original QoS of the messages still to be resent after a subscription change, by sequence number

	acknowledged []completion        // messages listed in the session record whose acknowledgement the queue may not have committed yet
	uncertain    map[uint64]struct{} // messages listed in the session record that may or may not still be in the queue
	gone         []uint64            // messages that have left the queue; the next sweep removes them from the session record
	sweeping     bool
	// lingering holds the completed QoS 2 messages that may still be in the queue. The value is true once the session record has the mark.
	lingering map[uint64]bool

	// floor is the lowest sequence number of a sent message that the queue may still redeliver, or 0 before the first send. Packet IDs are
	// derived from sequence numbers and wrap around, so an ID can be reused only once the last message that had it is below the floor.
	floor     uint64
	nextFloor uint64 // the value that floor takes once the queue has committed the pending acknowledgements

	highest uint64 // the highest sequence number that this connection has sent or discarded
}

type completion struct {
	seq     uint64
	lease   *leader.Lease
	pubcomp bool // the client's final acknowledgement was PUBCOMP
}

// openQueue starts consuming from the session's queue. The record is nil unless the session is being resumed.
func (c *conn) openQueue(ctx context.Context, name string, record *mqttstate.Session) error {
	// Prefetch twice the client's in-flight limit, so that the next messages are already on this node when the client acknowledges.
	s, err := c.newSource(ctx, name, core.ConsumeOptions{Exclusive: true, Prefetch: 2 * c.settings.window})
	if err != nil {
		return err
	}
	b, q := &c.box, &sessionQueue{source: s, resuming: record != nil}
	b.mu.Lock()
	b.queue = q
	if record != nil {
		q.restore(record)
	}
	b.mu.Unlock()
	b.add(ctx, s, record == nil)
	return nil
}

// restore loads the session record's Released and Pinned lists. It skips entries with another queue ID, whose queue has been deleted.
func (q *sessionQueue) restore(record *mqttstate.Session) {
	q.pinned = make(map[uint64]uint8, len(record.Pinned))
	for _, p := range record.Pinned {
		if p.Delivery == q.delivery(p.Seq) {
			q.pinned[p.Seq] = p.QoS
			q.markUncertain(p.Seq)
			q.lowerFloor(p.Seq)
		}
	}
	for _, d := range record.Released {
		if d != q.delivery(d.Seq) {
			continue
		}
		delete(q.pinned, d.Seq)
		q.lowerFloor(d.Seq)
		if record.Completed(d) {
			q.finished.Add(d.Seq)
			q.linger(d.Seq, true)
		} else {
			delete(q.uncertain, d.Seq)
			q.box.addFlight(queueID(d.Seq), flight{from: q.source, seq: d.Seq, qos: 2, step: released, noted: true})
		}
	}
}

func (q *sessionQueue) delivery(seq uint64) mqttstate.Delivery {
	return mqttstate.Delivery{Queue: q.subscriber.Queue.ID, Seq: seq}
}

func (q *sessionQueue) lowerFloor(seq uint64) {
	if q.floor == 0 || seq < q.floor {
		q.floor = seq
	}
}

func (q *sessionQueue) markUncertain(seq uint64) {
	xmaps.Put(&q.uncertain, seq, struct{}{})
}

// linger notes that a completed QoS 2 message may still be in the queue. Unless the session record has the mark, the next sweep adds it.
func (q *sessionQueue) linger(seq uint64, recorded bool) {
	xmaps.Put(&q.lingering, seq, q.lingering[seq] || recorded)
}

// lingers reports whether seq is a completed QoS 2 message. Unlike source.finished, it never forgets one that the queue may redeliver.
func (q *sessionQueue) lingers(seq uint64) bool {
	_, ok := q.lingering[seq]
	return ok
}

// unrecorded returns the marks of completed messages that the session record lacks.
func (q *sessionQueue) unrecorded() (marks []mqttstate.Pinned) {
	for seq, recorded := range q.lingering {
		if !recorded {
			marks = append(marks, mqttstate.CompletedMark(q.delivery(seq)))
		}
	}
	return marks
}

// arrived infers from the new delivery d which messages in the session record (q.uncertain) have left the queue. The queue delivers in
// order, so an older message that has not arrived by now is gone. This holds only if d was published over MQTT, because other protocols can
// set a priority that lets d overtake older messages.
func (q *sessionQueue) arrived(d *leader.Delivery) {
	if q.box.conn.flows.loaded.Replaced(q.subscriber.Queue.ID, d.Seq, &d.Message) {
		q.forgetReleased(d.Seq)
	}
	if len(q.uncertain) == 0 {
		return
	}
	delete(q.uncertain, d.Seq)
	for seq := range q.uncertain {
		if seq < d.Seq && isFromMQTT(d) {
			delete(q.uncertain, seq)
			q.gone = append(q.gone, seq)
			q.scheduleSweep()
		}
	}
}

// forgetReleased drops a released message of an abandoned history, because the queue has given its number to a new message. That message
// waits until PUBCOMP frees the packet ID.
func (q *sessionQueue) forgetReleased(seq uint64) {
	b := q.box
	if f, ok := b.flights[queueID(seq)]; ok && f.seq == seq {
		q.inFlight--
		b.flights[queueID(seq)] = flight{qos: 2, step: released}
	}
	q.finished = nil
	delete(q.lingering, seq)
	b.conn.flows.submit(mqttstate.Update{Complete: []mqttstate.Delivery{q.delivery(seq)}}, b.conn.stopOnError)
}

func isFromMQTT(d *leader.Delivery) bool {
	_, ok := d.Message.Extensions.Get(queue.ExtensionMQTT)
	return ok
}

// send sends or discards a message. It returns false if the message must wait for its packet ID to become free.
func (q *sessionQueue) send(d *leader.Delivery) bool {
	if !q.idIsFree(d.Seq) {
		return false
	}
	if q.resuming && !d.Redelivered && isFromMQTT(d) {
		q.resuming, q.before = false, nil
	}
	m := q.decoder.Decode(&d.Message)
	dup := q.resuming && d.Redelivered
	g := q.grant(d, &m, dup)
	qos, noted := q.pinned[d.Seq]
	if noted {
		g.matched, g.qos, dup = true, qos, true
		delete(q.pinned, d.Seq)
	}
	q.highest = max(q.highest, d.Seq)
	q.lowerFloor(d.Seq)
	q.source.send(d, &m, g, dup, noted)
	if noted && q.finished.Has(d.Seq) {
		q.completed(completion{seq: d.Seq, lease: d.Lease}, true)
	}
	q.handover.progress++
	return true
}

// grant decides whether to send a queued message to the client, and with which options. A queued message may match no subscription, because
// the binding key derived from a topic filter can match more topics than the filter does.
func (q *sessionQueue) grant(d *leader.Delivery, m *convert.Message, dup bool) grant {
	c := q.box.conn
	if m.Direct.Queue == q.subscriber.Queue.ID {
		return directGrant(m)
	}
	if dup && q.before != nil {
		if g := q.before.match(m, c.key.ClientID); g.queued {
			return g
		}
	}
	g := q.box.subs.match(m, c.key.ClientID)
	if !g.matched && (d.Message.Exchange != c.server.cfg.Exchange || q.wasMoved(d)) { // deliver despite no subscription: it was published directly to the queue or routed by an operator's binding
		return grant{matched: true, qos: min(m.QoS, 1)}
	}
	g.matched = g.queued || (g.matched && (d.Message.Exchange == "" || q.wasMoved(d))) // skip a routed message that matches only feed (QoS 0) subscriptions, since the feed delivers its own copy
	return g
}

// idIsFree reports whether the packet ID derived from seq is free. IDs wrap around, so an earlier message may have the same ID. That
// message occupies the ID while it is in flight and, in a durable session, while the queue may still redeliver it.
func (q *sessionQueue) idIsFree(seq uint64) bool {
	if _, used := q.box.flights[queueID(seq)]; used {
		return false
	}
	if !q.box.conn.session.durable || q.floor == 0 || seq < q.floor+queueIDs {
		return true
	}
	oldest := seq
	for _, f := range q.box.flights {
		if f.from == q.source {
			oldest = min(oldest, f.seq)
		}
	}
	if seq < oldest+queueIDs {
		q.nextFloor = oldest
		q.scheduleSweep()
	}
	return false
}

// completed records the client's final acknowledgement of a message listed in the session record. settled is false if the acknowledgement
// could not be forwarded to the queue, because the queue has not delivered the message to this connection.
func (q *sessionQueue) completed(c completion, settled bool) {
	switch {
	case !q.box.conn.session.durable:
	case settled:
		q.acknowledged = append(q.acknowledged, c)
		q.scheduleSweep()
	default:
		q.unsettled(c)
		q.scheduleSweep()
	}
}

// unsettled handles a finished message whose acknowledgement has not reached the queue, or may have been ignored there.
func (q *sessionQueue) unsettled(c completion) {
	q.markUncertain(c.seq)
	if c.pubcomp {
		q.linger(c.seq, false)
	}
}

func (q *sessionQueue) needsSweep() bool {
	return len(q.acknowledged)+len(q.gone) > 0 || q.nextFloor > 0 || len(q.unrecorded()) > 0
}

func (q *sessionQueue) scheduleSweep() {
	b := q.box
	if q.sweeping || b.closed {
		return
	}
	q.sweeping = true
	b.conn.spawn(func(ctx context.Context) {
		wait.Sleep(ctx, sweepDelay)
		if err := q.sweep(ctx); err != nil {
			q.fail(err)
			return
		}
		b.mu.Lock()
		defer b.mu.Unlock()
		q.sweeping = false
		if q.needsSweep() {
			q.scheduleSweep()
		}
		b.pump()
	})
}

// sweep waits until the queue has committed all earlier acknowledgements. It then removes the acknowledged messages from the session
// record, and raises q.floor so that their packet IDs can be reused. It also marks the completed messages that must stay in the record. The
// caller must not hold outbox.mu.
func (q *sessionQueue) sweep(ctx context.Context) error {
	b := q.box
	b.mu.Lock()
	needed, n, floor, sub := q.needsSweep(), len(q.acknowledged), q.nextFloor, q.sub
	q.nextFloor = 0
	q.flushSettlements()
	b.mu.Unlock()
	if !needed {
		return nil
	}
	if sub != nil { // without a consumer, there are no acknowledgements
		if err := sub.Settled(ctx); err != nil {
			return err
		}
	}
	b.mu.Lock()
	u := q.removals(n, floor)
	u.Pin = q.unrecorded()
	b.mu.Unlock()
	if err := b.conn.flows.apply(ctx, u); err != nil {
		return err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	q.gone = slices.Delete(q.gone, 0, len(u.Complete))
	q.floor = max(q.floor, floor)
	for _, mark := range u.Pin {
		q.linger(mark.Seq, true)
	}
	return nil
}

// removals returns an update that removes finished messages from the session record. The queue must have committed the first n entries of
// q.acknowledged. If an entry's delivery lease has expired, the queue may have requeued the message and ignored the acknowledgement. Such a
// message stays in the record and is added to q.uncertain.
func (q *sessionQueue) removals(n int, floor uint64) mqttstate.Update {
	now := time.Now()
	for _, c := range q.acknowledged[:n] {
		if c.lease.Expired(now) {
			q.unsettled(c)
		} else {
			q.gone = append(q.gone, c.seq)
		}
	}
	q.acknowledged = slices.Delete(q.acknowledged, 0, n)
	maps.DeleteFunc(q.uncertain, func(seq uint64, _ struct{}) bool { return seq < floor })
	maps.DeleteFunc(q.lingering, func(seq uint64, _ bool) bool { return seq < floor })
	u := mqttstate.Update{CompleteBelow: q.delivery(floor)}
	for _, seq := range q.gone {
		delete(q.lingering, seq)
		u.Complete = append(u.Complete, q.delivery(seq))
	}
	return u
}

// pinInFlight records the QoS of the messages in flight, because a resend must use the original QoS (MQTT 5.0, 3.10.4). It is called, with
// the outbox paused, before a subscription is removed or changed.
func (c *conn) pinInFlight(ctx context.Context) error {
	b, q := &c.box, c.box.queue
	if q == nil || !c.session.durable {
		return nil
	}
	var pins []mqttstate.Pinned
	b.mu.Lock()
	if q.resuming && q.before == nil {
		q.before = new(subscriptions)
		for _, s := range b.subs.plain {
			q.before.put(s)
		}
	}
	for id, f := range b.flights {
		if f.from == q.source && !f.noted {
			f.noted = true
			b.flights[id] = f
			pins = append(pins, mqttstate.Pinned{Delivery: q.delivery(f.seq), QoS: f.qos})
		}
	}
	pins = append(pins, q.pinPending()...)
	b.mu.Unlock()
	if len(pins) == 0 {
		return nil
	}
	return c.flows.apply(ctx, mqttstate.Update{Pin: pins})
}

// pinPending records the original QoS of the unsent redeliveries, if the subscriptions have changed since CONNECT. An earlier connection
// may have sent these messages, and a resend must use the same QoS. pinPending returns the entries to add to the session record.
func (q *sessionQueue) pinPending() (pins []mqttstate.Pinned) {
	if q.before == nil || q.sub == nil {
		return nil
	}
	for i := range q.pending.Len() {
		d := q.pending.At(i)
		if _, pinned := q.pinned[d.Seq]; pinned || !d.Redelivered {
			continue
		}
		m := q.decoder.Decode(&d.Message)
		if g := q.grant(d, &m, true); g.matched && g.qos > 0 {
			q.pinned[d.Seq] = g.qos
			pins = append(pins, mqttstate.Pinned{Delivery: q.delivery(d.Seq), QoS: g.qos})
		}
	}
	return pins
}
