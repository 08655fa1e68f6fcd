package amqp10

import (
	"bytes"
	"context"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/wire10"
)

// incoming is a delivery from the client.
type incoming struct {
	id      uint32
	settled bool
	owned   bool                 // if false, the payload points into the read buffer
	state   wire10.DeliveryState // the transactional state, or nil outside a transaction
	tag     []byte
	payload []byte
}

// partialDelivery is an incompletely received delivery. Its final size is unknown, so the payload is stored in chunks.
type partialDelivery struct {
	incoming // without the payload
	chunks   [][]byte
	size     int // total length of the chunks
	reserved core.Partial
}

// chunkBytes is the size limit for merging small transfers into one chunk.
const chunkBytes = 16 << 10

func (s *session) transfer(ctx context.Context, t *wire10.Transfer, payload []byte) error {
	l, err := s.link(t.Handle)
	if err != nil {
		return err
	}
	if t.State != nil && l.partial == nil {
		s.transactions.expect(t.State)
	}
	err = l.countTransfer()
	switch {
	case l.detached:
		return nil
	case l.receiver == nil:
		return sessionErrorf(wire10.IllegalState, "transfer on link handle %d, on which the client receives", l.handle)
	case err == nil:
		err = l.transfer(ctx, t, payload)
	}
	if err != nil {
		l.fail(ctx, err)
	}
	return nil
}

// countTransfer counts a frame against the session window. The first frame of a delivery also consumes link credit.
func (l *link) countTransfer() error {
	s := l.s
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.incomingWindow == 0 {
		return sessionErrorf(wire10.WindowViolation, "transfer exceeds the session's incoming-window")
	}
	s.nextIncomingID++
	s.incomingWindow--
	s.remoteOutgoingWindow -= min(s.remoteOutgoingWindow, 1)
	s.renewWindowLocked()
	if l.receiver == nil || l.partial != nil {
		return nil
	}
	if l.credit == 0 {
		return linkErrorf(wire10.TransferLimitExceeded, "transfer without link credit")
	}
	l.credit--
	l.deliveryCount++
	l.unfinished++
	l.grantLocked()
	return nil
}

// transfer adds a frame to the current delivery. After the last frame, it passes the delivery to link.receiver.
func (l *link) transfer(ctx context.Context, t *wire10.Transfer, payload []byte) error {
	if err := l.checkTransfer(t, len(payload)); err != nil {
		return err
	}
	c := l.s.c
	d := &c.incoming
	defer func() { *d = incoming{} }()
	*d = incoming{id: t.DeliveryID.Value, settled: t.Settled, tag: t.DeliveryTag, payload: payload}
	if state, ok := t.State.(wire10.TransactionalState); ok { // keep only the transaction ID; a sender's outcome is unused and may be large
		if len(state.TxnID) > maxTxnIDBytes {
			return linkErrorf(wire10.TransactionUnknownID, "txn-id has %d bytes, and the maximum is %d", len(state.TxnID), maxTxnIDBytes)
		}
		d.state = wire10.TransactionalState{TxnID: state.TxnID}
	}
	if t.Aborted {
		l.dropPartial()
		l.finish(0, true, nil)
		return nil
	}
	if t.More || l.partial != nil {
		if err := l.addPart(d); err != nil || t.More {
			return err
		}
		p := l.partial
		*d = p.incoming
		d.payload, d.owned = bytes.Join(p.chunks, nil), true
		l.partial, p.chunks = nil, nil
		defer c.client.ReleasePartial(&p.reserved)
	}
	switch mode := l.attach.SenderSettleMode; {
	case mode == wire10.SenderSettled && !d.settled:
		return linkErrorf(wire10.InvalidField, "sender settle mode is 'settled' but the transfer is unsettled")
	case mode == wire10.SenderUnsettled && d.settled:
		return linkErrorf(wire10.InvalidField, "sender settle mode is 'unsettled' but the transfer is settled")
	}
	return l.receiver.receive(ctx, d)
}

// checkTransfer validates a frame before any of it is buffered.
func (l *link) checkTransfer(t *wire10.Transfer, size int) error {
	p := l.partial
	switch {
	case t.Aborted:
		return nil
	case p == nil && !t.DeliveryID.Set:
		return linkErrorf(wire10.InvalidField, "the first transfer of a delivery has no delivery-id")
	case p != nil && t.DeliveryID.Or(p.id) != p.id:
		return linkErrorf(wire10.InvalidField, "delivery-id of continuation transfer (%d) differs from delivery-id on first transfer (%d)", t.DeliveryID.Value, p.id)
	case p != nil && t.State != nil && !sameTransaction(t.State, p.state):
		l.s.transactions.refuse(t.State)
		return linkErrorf(wire10.InvalidField, "a continuation transfer must be in the same transaction as the first transfer")
	case len(t.DeliveryTag) > maxDeliveryTagBytes:
		return linkErrorf(wire10.InvalidField, "delivery-tag has %d bytes, and the maximum is %d", len(t.DeliveryTag), maxDeliveryTagBytes)
	case t.MessageFormat.Or(0) != 0:
		return linkErrorf(wire10.NotImplemented, "message-format %d is not supported", t.MessageFormat.Value)
	case t.Resume:
		return linkErrorf(wire10.NotImplemented, "link recovery is not supported")
	case t.ReceiverSettleMode.Or(wire10.ReceiverFirst) == wire10.ReceiverSecond && !t.Settled:
		return linkErrorf(wire10.NotImplemented, "rcv-settle-mode second is not supported")
	case p != nil:
		size += p.size
	}
	if limit := l.s.c.limits.MaxMessageBytes; uint64(size) > limit {
		return l.s.c.refusePublish(sessionErrorf(wire10.MessageSizeExceeded, "message size (%d bytes) > maximum message size (%d bytes)", size, limit))
	}
	return nil
}

// The standard's limits.
const (
	maxDeliveryTagBytes = 32
	maxTxnIDBytes       = 32
)

// addPart buffers a frame. The reader goroutine does not read the next frame until memory for this frame is reserved.
func (l *link) addPart(d *incoming) error {
	if l.partial == nil {
		l.partial = &partialDelivery{incoming: incoming{id: d.id, tag: append([]byte(nil), d.tag...)}}
	}
	p := l.partial
	p.size += len(d.payload)
	if err := l.s.c.client.ReservePartial(&p.reserved, p.size, p.size); err != nil {
		return err
	}
	if last := len(p.chunks) - 1; last >= 0 && len(p.chunks[last]) < chunkBytes {
		p.chunks[last] = append(p.chunks[last], d.payload...)
	} else {
		p.chunks = append(p.chunks, bytes.Clone(d.payload))
	}
	p.settled = p.settled || d.settled
	if d.state != nil {
		p.state = d.state
	}
	return nil
}

func (l *link) dropPartial() {
	if l.partial != nil {
		l.s.c.client.ReleasePartial(&l.partial.reserved)
		l.partial = nil
	}
}

// finish records the outcome of a received delivery. If the delivery is unsettled, it also sends the outcome to the client. Any goroutine
// may call finish.
func (l *link) finish(id uint32, settled bool, state wire10.DeliveryState) {
	l.s.mu.Lock()
	defer l.s.mu.Unlock()
	l.finishLocked(id, settled, state)
}

func (l *link) finishLocked(id uint32, settled bool, state wire10.DeliveryState) {
	if !settled && !l.detachSent {
		l.s.sendOutcomeLocked(id, state)
	}
	l.unfinished--
	l.grantLocked()
}

// grantLocked renews the link credit once half of it is used. It grants nothing while creditWindow or more deliveries await an outcome.
func (l *link) grantLocked() {
	if l.credit <= l.creditWindow/2 && l.unfinished < int(l.creditWindow) && !l.paused && !l.detached {
		l.credit = l.creditWindow
		l.sendFlowNowLocked(linkFlow{deliveryCount: l.deliveryCount, credit: l.credit})
	}
}

// senderFlow handles a flow frame from a sending client. The client may give up credit by advancing its delivery count.
func (l *link) senderFlow(f *wire10.Flow) {
	l.s.mu.Lock()
	defer l.s.mu.Unlock()
	if unused := f.DeliveryCount.Or(l.deliveryCount) - l.deliveryCount; unused <= l.credit && l.partial == nil {
		l.deliveryCount += unused
		l.credit -= unused
		l.grantLocked()
	}
	if f.Echo {
		l.sendFlowNowLocked(linkFlow{deliveryCount: l.deliveryCount, credit: l.credit})
	}
}
