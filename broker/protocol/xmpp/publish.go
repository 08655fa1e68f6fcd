package xmpp

import (
	"context"
	"encoding/base64"
	"maps"
	"slices"
	"sync"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/protocol/xmpp/stanza"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	nsReceipts = "urn:xmpp:receipts" // XEP-0184
	// nsWarren is the XML namespace of the message flags <base64/> and <redelivered/>.
	nsWarren = "urn:warren:xmpp:0"
	// senderHeader holds the full JID of a published message's sender.
	senderHeader = "x-xmpp-from"
	// maxUnconfirmed limits the number of uncommitted publishes. At the limit, the gateway stops reading the XMPP stream.
	maxUnconfirmed = 1024
)

func (c *conn) publish(ctx context.Context, env *envelope, e *stanza.Element, body string) error {
	if err := c.checkSender(env.from); err != nil {
		return err
	}
	p := &c.publication
	defer func() { *p = core.Publication{} }()
	if err := preparePublication(p, env, body, e.Child(nsWarren, "base64") != nil); err != nil {
		return err
	}
	routing, cancel := c.client.CallContext(ctx)
	defer cancel()
	if err := c.session.Route(routing, p); err != nil {
		return err
	}
	tag, err := c.publishes.add(ctx, publish{envelope: *env, unroutable: p.Returned(), wantsReceipt: e.Child(nsReceipts, "request") != nil})
	if err != nil {
		return err
	}
	if err := c.session.Publish(ctx, p, tag); err != nil {
		c.publishes.Confirmed([]uint64{tag}, err) // report the failure here, because the core never calls Confirmed when Publish returns an error
		c.abort(err)
	}
	return nil
}

func preparePublication(p *core.Publication, env *envelope, body string, isBase64 bool) error {
	exchange, key, err := parseAddress(env.to)
	if err != nil {
		return err
	}
	*p = core.Publication{Message: queue.Message{Exchange: exchange, RoutingKey: key, Body: []byte(body)}, Reliable: true, Mandatory: true, FailOnAlarm: true}
	properties := wire.Properties{ContentType: "text/plain", DeliveryMode: 2, Headers: wire.Table{senderHeader: env.from.String()}}
	if len(env.id) <= maxNameBytes {
		properties.MessageID = env.id
	}
	if isBase64 {
		properties.ContentType = "application/octet-stream"
		if p.Message.Body, err = base64.StdEncoding.DecodeString(body); err != nil {
			return errorf("modify", "bad-request", "the body is marked as base64: %v", err)
		}
	}
	if p.Message.Properties, err = properties.Append(nil); err == nil {
		p.View, err = message.Parse(p.Message.Properties)
	}
	return err
}

// publish is a message that waits for its commit.
type publish struct {
	envelope
	unroutable, wantsReceipt bool
}

// publishes tells senders the outcome of their messages. It implements confirm.Listener.
type publishes struct {
	c     *conn
	slots chan struct{} // semaphore with one element per pending publish

	mu      sync.Mutex
	lastTag uint64
	pending map[uint64]publish
}

// add registers a pending publish and returns its confirm tag. It blocks while maxUnconfirmed publishes are pending.
func (ps *publishes) add(ctx context.Context, p publish) (uint64, error) {
	if !wait.Send(ctx, ps.slots, struct{}{}) {
		return 0, ctx.Err()
	}
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.lastTag++
	ps.pending[ps.lastTag] = p
	return ps.lastTag, nil
}

// Confirmed reports the outcome of the given publishes to their XMPP senders. It implements confirm.Listener.
func (ps *publishes) Confirmed(tags []uint64, err error) {
	for _, tag := range tags {
		ps.mu.Lock()
		p, ok := ps.pending[tag]
		delete(ps.pending, tag)
		ps.mu.Unlock()
		if ok {
			ps.respond(&p, err)
			<-ps.slots
		}
	}
}

func (ps *publishes) respond(p *publish, err error) {
	switch {
	case err != nil:
		ps.c.refuse(&p.envelope, errorf("wait", "resource-constraint",
			"the message was not confirmed: a destination queue is full or unavailable; send it again later"))
	case p.unroutable:
		ps.c.refuse(&p.envelope, errorf("wait", "recipient-unavailable", "the message was dropped: no queue is bound to this exchange and routing key"))
	case p.wantsReceipt && p.id != "":
		ps.c.send(p.response(p.kind).Add(stanza.New(nsReceipts, "received", "id", p.id)))
	}
}

// abandon fails all publishes that have no outcome yet. It is called when the connection closes.
func (ps *publishes) abandon(err error) {
	ps.mu.Lock()
	tags := slices.Sorted(maps.Keys(ps.pending))
	ps.mu.Unlock()
	ps.Confirmed(tags, err)
}
