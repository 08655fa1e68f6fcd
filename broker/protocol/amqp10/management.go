package amqp10

import (
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/internal/admission"
	"github.com/warrenmq/warren/broker/protocol/amqp10/managementnode"
	"github.com/warrenmq/warren/broker/wire10"
)

// A client reaches the management node through a link pair: two identically named links in the same session. One link carries requests, and
// the other carries responses.

const managementCredit = 8

// managementRequests is the request link of a link pair.
type managementRequests struct {
	endpointDefaults
	l *link
}

// managementResponses is the response link of a link pair.
type managementResponses struct {
	endpointDefaults
	l *link
}

func openManagementRequests(_ context.Context, l *link) (receiver, error) {
	if t := l.attach.Target; t == nil || t.Address.Value != managementnode.Address {
		return nil, nil
	}
	if err := joinPair(l); err != nil {
		return nil, err
	}
	l.creditWindow = managementCredit
	l.reply.MaxMessageSize = min(l.reply.MaxMessageSize, managementnode.MaxRequestBytes)
	return managementRequests{l: l}, nil
}

func openManagementResponses(_ context.Context, l *link) (sender, error) {
	source := l.attach.Source
	if source == nil || source.Address.Value != managementnode.Address {
		return nil, nil
	}
	if len(source.Filter) > 0 {
		return nil, linkErrorf(wire10.NotImplemented, "a management link cannot have filters")
	}
	if err := joinPair(l); err != nil {
		return nil, err
	}
	l.reply.SenderSettleMode = wire10.SenderSettled
	return managementResponses{l: l}, nil
}

// joinPair checks that a link is valid as one half of a management link pair.
func joinPair(l *link) error {
	if paired, _ := l.attach.Properties.Get("paired"); paired != true {
		return linkErrorf(wire10.InvalidField, "a management link needs the link property 'paired' with the value true")
	}
	if pairHalf(l, l.attach.Role) != nil {
		return linkErrorf(wire10.PreconditionFailed, "management link pair '%s' already has a link in this direction", l.name)
	}
	if other := pairHalf(l, !l.attach.Role); other != nil && clientAddress(other.attach) != clientAddress(l.attach) {
		return linkErrorf(wire10.PreconditionFailed, "the links of management link pair '%s' have different addresses at the client", l.name)
	}
	l.reply.Properties = wire10.Map{{Key: wire10.Symbol("paired"), Value: true}}
	return nil
}

// pairHalf returns the management link that has the same name as l and the given client role, or nil if no such link is attached.
func pairHalf(l *link, role wire10.Role) *link {
	for _, other := range l.s.links {
		switch other.endpoint().(type) {
		case managementRequests, managementResponses:
			if other.name == l.name && other.attach.Role == role && !other.detached {
				return other
			}
		}
	}
	return nil
}

// clientAddress returns the address of the client's terminus.
func clientAddress(a *wire10.Attach) string {
	switch {
	case a.Role == wire10.Sender && a.Source != nil:
		return a.Source.Address.Value
	case a.Role == wire10.Receiver && a.Target != nil:
		return a.Target.Address.Value
	}
	return ""
}

func (r managementRequests) receive(ctx context.Context, d *incoming) error {
	l, responses := r.l, pairHalf(r.l, wire10.Receiver)
	switch _, transactional := d.state.(wire10.TransactionalState); {
	case len(d.payload) > managementnode.MaxRequestBytes:
		return sessionErrorf(wire10.MessageSizeExceeded, "message size (%d bytes) > maximum message size (%d bytes)", len(d.payload), managementnode.MaxRequestBytes)
	case transactional:
		return linkErrorf(wire10.NotImplemented, "a management request cannot be part of a transaction")
	case responses == nil:
		return sessionErrorf(wire10.PreconditionFailed, "received transfer on half open management link pair")
	case responses.credit == 0: // no lock is needed, because only the reader changes this credit
		return sessionErrorf(wire10.PreconditionFailed, "insufficient credit (0) for the management link to the client; grant credit before a request")
	}
	id, settled := d.id, d.settled
	result, err := managementnode.Handle(admission.DropIf(ctx, l.s.c.gone), l.s.core, d.payload)
	if err != nil {
		return err
	}
	l.finish(id, settled, wire10.Accepted{})
	managementResponses{l: responses}.send(result.Response)
	if result.Refresh {
		return l.s.c.refreshToken(ctx, result.Token)
	}
	return nil
}

// refreshToken replaces the connection's credentials and ends any links that are no longer authorized. If the token is refused, the
// connection is closed.
func (c *conn) refreshToken(ctx context.Context, token string) error {
	call, cancel := c.client.CallContext(ctx)
	defer cancel()
	if err := c.client.Renew(call, token); err != nil {
		return &failure{scope: connectionScope, cause: err, reason: wire10.Errorf(wire10.UnauthorizedAccess, "token refresh failed: %s", core.Classify(err).Text)}
	}
	c.recheckLinks(ctx)
	return nil
}

func (r managementResponses) send(response []byte) {
	l := r.l
	l.s.mu.Lock()
	defer l.s.mu.Unlock()
	l.sendLocked(outgoing{payload: response, tag: uint64(l.deliveryCount), settled: true})
	l.deliveryCount++
	l.credit--
}

func (r managementResponses) flow(_ context.Context, f *wire10.Flow) error {
	l := r.l
	l.s.mu.Lock()
	defer l.s.mu.Unlock()
	if f.LinkCredit.Set {
		inFlight := l.deliveryCount - f.DeliveryCount.Or(0)
		l.credit = f.LinkCredit.Value - min(inFlight, f.LinkCredit.Value)
	}
	if f.Drain {
		l.deliveryCount, l.credit = l.deliveryCount+l.credit, 0
	}
	if f.Drain || f.Echo {
		l.sendFlowLocked(linkFlow{deliveryCount: l.deliveryCount, credit: l.credit, available: wire10.Some[uint32](0), drain: f.Drain})
	}
	return nil
}

// settle is never called, because responses are sent settled.
func (managementResponses) settle(context.Context, []uint64, wire10.DeliveryState) error { return nil }

// encode is never called, because responses are queued in encoded form.
func (managementResponses) encode(dst []byte, _ *outgoing, _ time.Time) ([]byte, [3][]byte, error) {
	return dst, [3][]byte{}, errors.New("management response without a payload")
}

func (managementResponses) encoded(*core.Delivery) {}

func (managementRequests) close(context.Context, ending)  {}
func (managementResponses) close(context.Context, ending) {}
