package mqtt

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/internal/digest"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/internal/xmaps"
)

// queueIDs is the number of packet IDs, starting at 1, reserved for the session's queue. A message's packet ID is derived from its sequence
// number in the queue, so a resumed session resends it with the same ID. The remaining "local" IDs are for shared subscriptions and
// retained messages.
const queueIDs = 3 << 14

func queueID(seq uint64) uint16 { return uint16((seq-1)%queueIDs) + 1 }

// localID returns an unused packet ID above queueIDs. One is always free, because that range is larger than maxPrefetch plus a
// page of retained messages.
func (b *outbox) localID() uint16 {
	for {
		if b.lastLocalID == math.MaxUint16 {
			b.lastLocalID = 0
		}
		b.lastLocalID = max(b.lastLocalID, queueIDs) + 1
		if _, used := b.flights[b.lastLocalID]; !used && b.replay.noteOf(b.lastLocalID) == nil {
			return b.lastLocalID
		}
	}
}

// flight is a QoS 1 or 2 message that the client has not finished acknowledging.
type flight struct {
	from  *source // nil for a retained message
	seq   uint64
	lease *leader.Lease
	sum   digest.Sum // set for QoS 2 in a durable session
	qos   uint8
	step  step
	held  bool // true if the queue delivered the message to this connection; false if only the session record lists it
	noted bool // the session record lists the message in Released or Pinned
}

type step uint8

const (
	published step = iota // waiting for PUBACK or PUBREC
	releasing             // PUBREC was received but is not yet stored in the session record
	released              // waiting for PUBCOMP
)

// outcomeAtClose returns the outcome used to settle the message if the connection ends now. A clean session receives QoS 2 messages
// directly from a shared queue. Those are never requeued, because they must not go to another subscriber (MQTT 5.0, 4.8.2).
func (f *flight) outcomeAtClose(requeue leader.Outcome) leader.Outcome {
	switch {
	case f.from.share == nil || f.qos == 1:
		return requeue
	case f.step == published:
		return leader.Reject
	}
	return leader.Ack
}

func (b *outbox) addFlight(id uint16, f flight) {
	xmaps.Put(&b.flights, id, f)
	if f.from != nil {
		f.from.inFlight++
	}
}

// acknowledged handles PUBACK, PUBREC and PUBCOMP. The next flush fills the freed in-flight slots.
func (b *outbox) acknowledged(ack *packet.Ack) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	c := b.conn
	f, known := b.flights[ack.ID]
	switch {
	case !known:
		// A clean session answers a PUBREC for an unknown packet ID with PUBREL. A durable session must not, because its queue may still
		// redeliver that message. The PUBREL would make the client forget the packet ID and mistake the redelivery for a new message.
		if ack.Type == packet.PUBREC && !ack.Reason.Failed() && !c.session.durable {
			c.out.sendAck(packet.PUBREL, ack.ID, packet.PacketIdentifierNotFound)
		}
	case ack.Type == packet.PUBACK && f.qos == 1, ack.Type == packet.PUBCOMP && f.step == released:
		b.finish(ack.ID, f, ack.Type == packet.PUBACK && ack.Reason.Failed())
	case ack.Type == packet.PUBREC && f.qos == 2:
		b.received(ack, f)
	case !c.session.durable: // an unexpected ack is an error, except in a durable session, where it may refer to the previous connection
		return packet.Errorf(packet.ProtocolError, "unexpected %v for the QoS %d message with packet ID %d", ack.Type, f.qos, ack.ID)
	}
	return nil
}

// received handles PUBREC.
func (b *outbox) received(ack *packet.Ack, f flight) {
	c := b.conn
	switch {
	case f.step == releasing:
		return
	case f.step == published && ack.Reason.Failed():
		b.finish(ack.ID, f, true)
		return
	case f.step == published && c.session.durable && ack.ID <= queueIDs:
		f.step, f.noted = releasing, true
		open := c.openBatch()
		open.update.Release = append(open.update.Release, b.queue.delivery(f.seq))
		open.digests.Released = append(open.digests.Released, f.sum)
	case f.step == published && b.replay.noteOf(ack.ID) != nil:
		f.step = releasing
		b.replay.journal.release(b.replay.noteOf(ack.ID))
	default:
		f.step = released
		c.out.sendAck(packet.PUBREL, ack.ID, packet.Success)
	}
	b.flights[ack.ID] = f
}

// released sends PUBREL for the given messages. It is called after their PUBREC is stored in the session record.
func (b *outbox) released(deliveries []mqttstate.Delivery) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, d := range deliveries {
		b.sendPubrel(queueID(d.Seq))
	}
}

func (b *outbox) sendPubrel(id uint16) {
	f := b.flights[id]
	f.step = released
	b.flights[id] = f
	b.conn.out.sendAck(packet.PUBREL, id, packet.Success)
}

// resendPubrels resumes the previous connection's QoS 2 handshakes in their original order.
func (b *outbox) resendPubrels() {
	bySeq := func(x, y uint16) int {
		return cmp.Or(cmp.Compare(b.flights[x].seq, b.flights[y].seq), cmp.Compare(x, y))
	}
	for _, id := range slices.SortedFunc(maps.Keys(b.flights), bySeq) {
		b.sendPubrel(id)
	}
}

// finish removes a message from the in-flight set after the client's final acknowledgement, and settles it in its queue.
func (b *outbox) finish(id uint16, f flight, rejected bool) {
	delete(b.flights, id)
	s := f.from
	if s == nil {
		if n := b.replay.noteOf(id); n != nil {
			b.replay.journal.remove(n)
		}
		return
	}
	s.inFlight--
	s.finished.Add(f.seq)
	if f.held {
		s.credit++
		if rejected {
			s.settle(f.seq, leader.Reject)
		} else {
			s.settle(f.seq, leader.Ack)
			b.conn.core.CountAck(s.subscriber.Type)
		}
	}
	if f.noted {
		b.queue.completed(completion{seq: f.seq, lease: f.lease, pubcomp: f.step == released}, f.held)
	}
}
