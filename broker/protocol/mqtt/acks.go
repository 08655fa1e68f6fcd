package mqtt

import (
	"errors"
	"fmt"
	"math"
	"sync"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/internal/digest"
	"github.com/warrenmq/warren/broker/protocol/mqtt/internal/fifo"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/internal/xmaps"
)

const (
	// receiveMaximum limits the number of in-flight QoS 1 and 2 publishes from an MQTT 5.0 client.
	receiveMaximum = 1024
	// maxPendingAcks limits the number of pending acknowledgements. A conforming client cannot reach it, because packet IDs have 16 bits.
	maxPendingAcks = 2 * math.MaxUint16
	// exchangeBytes estimates the memory of one unreleased QoS 2 packet ID, including its replicated record.
	exchangeBytes = 200
)

// acks acknowledges a client's messages in arrival order. It also tracks the client's inbound QoS 2 handshakes (see type exchange).
type acks struct {
	conn *conn

	mu       sync.Mutex
	pending  fifo.List[pendingAck]
	sent     uint64 // number of acknowledgements sent; pending.At(i) has the tag sent+1+i
	inFlight int    // messages that count against receiveMaximum

	unreleased map[uint16]exchange // by packet ID
	memory     core.TableMemory    // the charge for unreleased
	nextNumber uint64
	unstaged   uint64 // lowest publish number that may still be in the connection's batches
	staleBelow uint64 // recovery threshold; lower publish numbers predate a forced recovery
	resumed    bool   // whether the client has finished resending, which its first new QoS 2 message shows
}

type pendingAck struct {
	kind   packet.Type
	id     uint16
	reason packet.Reason
	ready  bool

	refusal *packet.Error // set if the refusal has a text for the client
}

// exchange is the state of an inbound QoS 2 message between PUBLISH and PUBREL. It is unrelated to AMQP exchanges.
type exchange struct {
	number  uint64 // publish number, used for deduplication in a durable session
	sum     digest.Sum
	current bool // whether the message arrived on this connection
}

// receipt identifies a message that is owed an acknowledgement.
type receipt struct {
	tag       uint64 // tag passed to Confirmed; 0 for QoS 0
	id        uint16
	number    uint64
	sum       digest.Sum
	resent    bool // an earlier connection recorded the packet ID and may have published the message
	forwarded bool // this connection has already published the message
}

// restore loads the unfinished QoS 2 exchanges from a session record.
func (a *acks) restore(record *mqttstate.Session, staleBelow uint64, digests digest.Stored) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.nextNumber = max(a.nextNumber, record.NextNumber)
	a.unstaged, a.staleBelow = a.nextNumber, staleBelow
	for _, in := range record.Inbound {
		xmaps.Put(&a.unreleased, in.PacketID, exchange{number: in.Number, sum: digests.Received(in.PacketID, a.conn.flows.storesDigests)})
	}
}

// expect reserves a position in the acknowledgement order for a PUBLISH packet.
func (a *acks) expect(qos uint8, id uint16, dup bool, sum digest.Sum) (r receipt, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	ack := pendingAck{kind: packet.PUBACK, id: id}
	if qos == 2 {
		e, known := a.unreleased[id]
		// A restore, a forced recovery or a disk that goes back in time can revive a completed QoS 2 handshake. The client may since have
		// reused its packet ID for a new message. Some clients resend without DUP, but all resend before they send anything new.
		isNew := !dup && (a.resumed || mqttstate.IsRestored(e.number) || e.number < a.staleBelow || e.sum.MayBeFinished(id))
		if !e.current && (isNew || e.sum.Differs(sum)) {
			known = false
		}
		a.resumed = a.resumed || (!known && !dup)
		if !known {
			if err := a.reserveExchange(); err != nil {
				return r, err
			}
			e.number = a.nextNumber
			a.nextNumber++
		}
		r = receipt{number: e.number, sum: sum, resent: known, forwarded: e.current}
		ack.kind, ack.ready = packet.PUBREC, e.current
		xmaps.Put(&a.unreleased, id, exchange{number: e.number, current: true})
	}
	if !r.forwarded {
		a.inFlight++
		if a.inFlight > receiveMaximum && a.conn.version == packet.V5 {
			return r, packet.Errorf(packet.ReceiveMaximumExceeded, "more than %d QoS 1 and 2 messages are in flight", receiveMaximum)
		}
	}
	r.id, r.tag = id, a.sent+1+uint64(a.pending.Len())
	return r, a.add(ack)
}

// reserveExchange charges the memory budget for one more packet ID. It never refuses a client that stays within receiveMaximum.
func (a *acks) reserveExchange() error {
	count := len(a.unreleased) + 1
	if count <= receiveMaximum {
		a.memory.Set(a.conn.client, count*exchangeBytes)
		return nil
	}
	if err := a.memory.Grow(a.conn.client, count*exchangeBytes); err != nil {
		return packet.Errorf(packet.QuotaExceeded, "%d QoS 2 messages wait for PUBREL: %v", count, err)
	}
	return nil
}

// release ends a QoS 2 exchange and sends PUBCOMP.
func (a *acks) release(id uint16) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	ack := pendingAck{kind: packet.PUBCOMP, id: id, ready: true}
	if !a.forget(id) {
		ack.reason = packet.PacketIdentifierNotFound
	}
	return a.add(ack)
}

func (a *acks) forget(id uint16) bool {
	e, known := a.unreleased[id]
	delete(a.unreleased, id)
	a.memory.Set(a.conn.client, len(a.unreleased)*exchangeBytes)
	if e.current {
		a.inFlight--
	}
	return known
}

func (a *acks) add(ack pendingAck) error {
	if a.pending.Len() == maxPendingAcks {
		return packet.Errorf(packet.QuotaExceeded, "more than %d packets wait for an acknowledgement", maxPendingAcks)
	}
	a.pending.Push(ack)
	a.sendReady()
	return nil
}

// isStaged reports whether the QoS 2 message with the given packet ID may still be waiting in conn.batch for a meta group commit.
func (a *acks) isStaged(id uint16) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	e, known := a.unreleased[id]
	return known && e.number >= a.unstaged
}

// peekNumber returns the next QoS 2 publish number without assigning it.
func (a *acks) peekNumber() uint64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.nextNumber
}

// unstage records that all messages below the given publish number are being published. It returns the lowest number that the client may
// still resend.
func (a *acks) unstage(next uint64) (floor uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.unstaged, floor = next, next
	for _, e := range a.unreleased {
		floor = min(floor, e.number)
	}
	return floor
}

func (a *acks) at(tag uint64) *pendingAck { return a.pending.At(int(tag - a.sent - 1)) }

func (a *acks) markUnroutable(tag uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.at(tag).reason = packet.NoMatchingSubscribers
}

// Confirmed implements confirm.Listener. The loss of a transient queue in a node failure does not fail the publish, because the queue's
// subscribers are gone too.
func (a *acks) Confirmed(tags []uint64, err error) {
	if err != nil && !errors.Is(err, confirm.ErrLost) {
		for _, tag := range tags {
			a.fail(tag, err)
		}
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, tag := range tags {
		a.at(tag).ready = true
	}
	a.sendReady()
}

// fail reports a refused publish with a reason code. If the client does not support reason codes or the outcome is unknown, fail closes the
// connection instead, so that the client resends the message after reconnecting.
func (a *acks) fail(tag uint64, err error) {
	c, reason := a.conn, reasonOf(err)
	if c.version != packet.V5 || (reason != packet.QuotaExceeded && reason != packet.NotAuthorized) {
		c.closeCounted.Store(true)
		c.stop(fmt.Errorf("publish failed: %w", err))
		return
	}
	a.mu.Lock()
	a.at(tag).refusal, _ = errors.AsType[*packet.Error](err)
	ack := *a.at(tag)
	a.mu.Unlock()
	if ack.kind == packet.PUBACK || !c.session.durable {
		a.refuse(tag, reason)
		return
	}
	// The client may reuse the packet ID after a negative PUBREC. Remove the ID from the session record first, or a resumed session could
	// mistake the next message with that ID for a resend.
	c.flows.submit(mqttstate.Update{Forget: []uint16{ack.id}}, func(err error) {
		if err != nil {
			c.stop(err)
			return
		}
		a.refuse(tag, reason)
	})
}

func (a *acks) refuse(tag uint64, reason packet.Reason) {
	a.mu.Lock()
	defer a.mu.Unlock()
	ack := a.at(tag)
	ack.ready, ack.reason = true, reason
	if ack.kind == packet.PUBREC {
		a.forget(ack.id)
	}
	a.sendReady()
}

func (a *acks) sendReady() {
	for a.pending.Len() > 0 && a.pending.At(0).ready {
		ack := a.pending.Pop()
		a.sent++
		if ack.kind == packet.PUBACK {
			a.inFlight--
		}
		if ack.refusal != nil {
			a.conn.out.sendRefusal(ack.kind, ack.id, ack.refusal)
		} else {
			a.conn.out.sendAck(ack.kind, ack.id, ack.reason)
		}
	}
}

func (a *acks) count() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.pending.Len()
}
