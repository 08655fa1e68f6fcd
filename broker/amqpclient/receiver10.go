package amqpclient

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/internal/xslices"
)

var errReclaimed = errors.New("the server took back unsettled deliveries, probably because of its consumer timeout")

// Transfer is a message received over AMQP 1.0. Its bytes are not reused, so the caller may keep them.
type Transfer struct {
	ID      uint32
	Payload []byte // the encoded sections
}

// Receiver receives from an AMQP 1.0 address on a connection of its own. Its methods are safe for concurrent use.
type Receiver struct {
	*link
	prefetch   uint32
	noAck      bool
	properties wire10.Map      // from the server's attach frame
	offered    []wire10.Symbol // the capabilities in that frame

	// Guarded by mu.
	partial   *Transfer // the partially received delivery
	inbox     []Transfer
	unsettled map[uint32]bool // IDs of unsettled deliveries, even unread ones; the value is true if the server expects an outcome
	draining  bool
	reclaimed bool // the server has taken back a delivery by settling it before the caller did
}

// DialReceiver attaches to an address, and keeps at most prefetch deliveries unsettled. With noAck, the server
// settles deliveries as it sends them. The caller must call Close.
func DialReceiver(ctx context.Context, u URI, cfg Config, address string, prefetch int, noAck bool) (*Receiver, error) {
	return DialReceiverAt(ctx, u, cfg, address, nil, prefetch, noAck)
}

// DialReceiverAt is like DialReceiver but takes a start position in a stream queue: an int64 offset, a string such as "first" or "90s", or
// nil. The position is sent only if the server supports streams (see HasStreams).
func DialReceiverAt(ctx context.Context, u URI, cfg Config, address string, start any, prefetch int, noAck bool) (*Receiver, error) {
	attach := &wire10.Attach{Role: wire10.Receiver, Target: &wire10.Target{}, Source: &wire10.Source{
		Address: wire10.Some(address), Durable: terminusDurable, DefaultOutcome: wire10.Released{},
		Outcomes: []wire10.Symbol{wire10.OutcomeAccepted, wire10.OutcomeReleased},
	}}
	if offset, ok := start.(int64); ok {
		start = uint64(offset)
	}
	if start != nil {
		const name = wire10.Symbol("rabbitmq:stream-offset-spec")
		attach.Source.Filter = wire10.Map{{Key: name, Value: wire10.Described{Descriptor: name, Value: start}}}
	}
	if noAck {
		attach.SenderSettleMode = wire10.SenderSettled
	}
	l, reply, err := dialLink(ctx, u, cfg, attach)
	if err != nil {
		return nil, err
	}
	if !noAck && reply.SenderSettleMode == wire10.SenderSettled {
		l.abort(ErrClosed)
		return nil, errors.New("the server only sends settled messages from this address, which a failure would lose; set ack-mode to no-ack to allow that")
	}
	r := &Receiver{link: l, prefetch: uint32(prefetch), noAck: noAck, unsettled: make(map[uint32]bool)}
	r.properties, r.offered = reply.Properties, reply.OfferedCapabilities
	l.mu.Lock()
	if l.err == nil {
		l.memory = newInboxMemory(cfg)
	}
	l.deliveryCount = reply.InitialDeliveryCount.Value
	r.grantLocked()
	l.mu.Unlock()
	l.startReader(r.handle)
	return r, nil
}

// Property returns a string property of the server's attach frame, or "".
func (r *Receiver) Property(key string) string {
	value, _ := r.properties.Get(key)
	text, _ := value.(string)
	return text
}

func (r *Receiver) grantLocked() {
	if credit := remaining(r.prefetch, uint32(len(r.unsettled))); credit > r.credit && !r.draining {
		r.credit = credit
		r.sendFlowLocked(false)
	}
}

func (r *Receiver) handle(p wire10.Performative, payload []byte) error {
	switch p := p.(type) {
	case *wire10.Transfer:
		return r.transfer(p, payload)
	case *wire10.Flow:
		// The server completes a drain by advancing its delivery count past the unused credit. Apply the same change here.
		if skipped := p.DeliveryCount.Value - r.deliveryCount; r.draining && p.DeliveryCount.Set && int32(skipped) > 0 {
			r.deliveryCount, r.credit = p.DeliveryCount.Value, remaining(r.credit, skipped)
		}
		if p.Echo && !r.detaching {
			r.sendFlowLocked(r.draining)
		}
	case *wire10.Disposition:
		if p.Role == wire10.Sender && p.Settled && !r.noAck && !r.detaching {
			r.reclaim(p.First, p.Last.Or(p.First))
		}
	default:
		return unexpected(p)
	}
	return nil
}

// reclaim handles deliveries that the server has settled (taken back) while the caller still holds them. The receiver must stop, or it
// would receive the same messages a second time. It stops by draining the link, because aborting the connection would make the server count
// a failed delivery.
func (r *Receiver) reclaim(first, last uint32) {
	for id, awaited := range r.unsettled {
		if awaited && id-first <= last-first {
			r.unsettled[id], r.reclaimed = false, true
		}
	}
	if r.reclaimed {
		r.drainLocked()
	}
}

func (r *Receiver) transfer(t *wire10.Transfer, payload []byte) error {
	r.nextIncoming++
	if r.detaching {
		return nil // ignore the delivery; the server requeues it when the link detaches
	}
	if r.partial == nil {
		_, duplicate := r.unsettled[t.DeliveryID.Value]
		switch {
		case !t.DeliveryID.Set || duplicate:
			return protocolError("a transfer has no new delivery-id")
		case r.credit == 0:
			return protocolError("a transfer exceeds the link credit")
		case t.MessageFormat.Value != 0:
			return fmt.Errorf("message format %d is not supported", t.MessageFormat.Value)
		}
		r.partial = &Transfer{ID: t.DeliveryID.Value}
		r.unsettled[r.partial.ID] = true
		r.deliveryCount++
		r.credit--
	}
	d := r.partial
	if t.Aborted {
		r.partial = nil
		delete(r.unsettled, d.ID)
		r.grantLocked()
		return nil
	}
	if len(d.Payload)+len(payload) > r.messageSizeMax {
		return fmt.Errorf("a message is larger than the limit of %d bytes", r.messageSizeMax)
	}
	d.Payload = append(d.Payload, payload...)
	if t.Settled {
		r.unsettled[d.ID] = false
	}
	if !t.More {
		r.inbox, r.partial = append(r.inbox, *d), nil
		r.backlog += len(d.Payload)
		r.memory.add(len(d.Payload))
	}
	return nil
}

// Receive waits for at least one message. After Cancel, it returns the remaining messages and then ErrCanceled. Receive and Accept fail
// once the server has taken back a delivery by settling it before the caller did.
func (r *Receiver) Receive(ctx context.Context) ([]Transfer, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	err := r.waitLocked(ctx, func() bool { return len(r.inbox) > 0 || r.drained() || r.reclaimed })
	switch {
	case err != nil:
		return nil, err
	case r.reclaimed:
		return nil, errReclaimed
	case r.err != nil && !r.noAck:
		return nil, r.err // do not return the deliveries in the inbox: the link has failed, so the server requeues them
	case len(r.inbox) == 0:
		return nil, ErrCanceled
	}
	transfers := r.inbox
	r.memory.add(-r.backlog)
	r.inbox, r.backlog = nil, 0
	r.notifyLocked()
	if r.noAck {
		ids := xslices.Map(transfers, func(t Transfer) uint32 { return t.ID })
		r.settleLocked(ids, wire10.Accepted{})
	}
	return transfers, nil
}

func (r *Receiver) drained() bool { return r.draining && r.credit == 0 && r.partial == nil }

// Accept settles deliveries as accepted and grants one credit for each. It does not block, and may reorder ids.
func (r *Receiver) Accept(ids []uint32) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.err == nil {
		r.settleLocked(ids, wire10.Accepted{})
	}
	if r.reclaimed {
		return errReclaimed
	}
	return r.err
}

func (r *Receiver) settleLocked(ids []uint32, outcome wire10.DeliveryState) {
	ids = slices.DeleteFunc(ids, func(id uint32) bool {
		awaited := r.unsettled[id]
		delete(r.unsettled, id)
		return !awaited
	})
	slices.Sort(ids)
	for len(ids) > 0 {
		n := 1
		for n < len(ids) && ids[n] == ids[n-1]+1 {
			n++
		}
		r.sendLocked(&wire10.Disposition{Role: wire10.Receiver, First: ids[0], Last: wire10.Some(ids[n-1]), Settled: true, State: outcome})
		ids = ids[n:]
	}
	r.grantLocked()
}

// Cancel asks the server to stop delivering, and does not wait. It drains the link instead of revoking the credit, because only a drain
// gets a response from the server. That response marks the end of the deliveries.
func (r *Receiver) Cancel() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.drainLocked()
	r.notifyLocked()
	return r.err
}

func (r *Receiver) drainLocked() {
	if !r.draining && r.credit > 0 {
		r.sendFlowLocked(true)
	}
	r.draining = true
}

// Close releases the unsettled deliveries and closes the connection. A nil result means that the server has
// received all outcomes.
func (r *Receiver) Close(ctx context.Context) error {
	r.mu.Lock()
	if r.drained() { // release only after a drain, or the server could send the messages straight back to this receiver
		r.settleLocked(slices.Collect(maps.Keys(r.unsettled)), wire10.Released{})
	}
	r.draining = true
	r.mu.Unlock()
	return r.link.Close(ctx)
}

// Fetch requests up to n currently available messages and passes them to the callback as they arrive. The receiver's prefetch must be 0, so
// that only Fetch grants credit.
//
// Close does not send the "released" outcome for fetched messages that are still unsettled, because RabbitMQ can move a released message to
// the back of a quorum queue. Without an outcome, the server requeues them at the front, which preserves their order.
func (r *Receiver) Fetch(ctx context.Context, n int, each func([]Transfer) error) error {
	r.mu.Lock()
	r.credit = uint32(n)
	r.drainLocked()
	r.mu.Unlock()
	defer func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.draining = false
	}()
	for {
		transfers, err := r.Receive(ctx)
		if errors.Is(err, ErrCanceled) {
			return nil
		}
		if err == nil {
			err = each(transfers)
		}
		if err != nil {
			return err
		}
	}
}
