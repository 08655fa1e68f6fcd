package amqp10

import (
	"context"
	"errors"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/unacked"
	"github.com/warrenmq/warren/broker/format10"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/wire10"
)

// publisher is a link on which the client publishes messages.
type publisher struct {
	endpointDefaults
	link *link
	to   address

	waiter     *core.Waiter // nil until the first message
	held       []incoming   // oldest first
	presettled int          // number of held presettled messages

	watching bool     // if set, deleting the target queue detaches the link
	queueID  queue.ID // ID of the watched target queue

	// An anonymous relay caches the last "to" address, because consecutive messages often go to the same address.
	lastTo     string
	lastKind   jmsKind
	lastParsed address
}

// publishScratch is reused for all messages of a connection.
type publishScratch struct {
	publication core.Publication
	message     format10.Incoming
	names       wire.Interner
}

// dropPayload clears the references to the last message, so that they do not pin a large buffer.
func (s *publishScratch) dropPayload() {
	s.publication.Message.Body, s.publication.View = nil, message.View{}
	s.message.To, s.message.Subject = nil, nil
}

func newPublisher(l *link, to address) *publisher { return &publisher{link: l, to: to} }

// openPublisher opens a plain publishing link. It accepts every link from a sending client, so it must be last in receiverOpeners.
func openPublisher(ctx context.Context, l *link) (receiver, error) {
	s, target := l.s, l.attach.Target
	switch {
	case target == nil:
		return nil, linkErrorf(wire10.InvalidField, "attach has no target")
	case target.Dynamic:
		return nil, linkErrorf(wire10.NotImplemented, "a dynamic target needs the capability temporary-queue")
	case !target.Address.Set:
		return newPublisher(l, address{}), nil
	}
	to, err := s.c.parseClientAddress(target.Address.Value, l.jms)
	switch {
	case err != nil:
	case to.declare:
		err = s.declareV1Queue(ctx, to, target.Durable)
	case to.queue != "":
		err = s.c.client.CheckQueueExists(ctx, to.queue)
	}
	if err == nil {
		err = s.c.client.CheckDestination(ctx, to.exchange)
	}
	if err != nil {
		return nil, err
	}
	return newPublisher(l, to), nil
}

func (p *publisher) recheck(context.Context) error {
	if p.to.kind == addressNone {
		return nil
	}
	return p.link.s.c.client.CheckExchangeAccess(auth.Write, p.to.exchange)
}

func (p *publisher) receive(ctx context.Context, d *incoming) error {
	if p.waiter == nil {
		p.waiter = p.link.s.core.NewWaiter(p.wake)
	}
	if err := p.link.s.transactions.check(d.state); err != nil {
		return err
	}
	if len(p.held) == 0 {
		if err := p.attempt(ctx, d); !errors.Is(err, core.ErrWouldWait) {
			return err
		}
	}
	p.hold(d)
	return nil
}

// attempt routes and publishes a message. If backpressure blocks the message, it returns core.ErrWouldWait instead of waiting.
func (p *publisher) attempt(ctx context.Context, d *incoming) error {
	c := p.link.s.c
	if p.link.s.commits.delays(p, d) {
		return core.ErrWouldWait
	}
	if c.scratch == nil {
		c.scratch = new(publishScratch)
	}
	pub := &c.scratch.publication
	defer c.scratch.dropPayload()
	if err := p.prepare(ctx, d, c.scratch); err != nil {
		p.waiter.Abandon() // an earlier attempt may have reserved memory for this message
		c.backlog.trackReservation(p, false)
		return p.reject(d, err)
	}
	pub.Waiter, pub.Transactional = p.waiter, d.state != nil
	err := p.link.s.core.Route(ctx, pub)
	waits := errors.Is(err, core.ErrWouldWait)
	c.backlog.trackReservation(p, waits && p.waiter.AwaitsMemory())
	if waits {
		return err
	} else if err != nil {
		return p.routingFailed(d, pub, err)
	}
	refusal := p.unroutableOutcome(pub)
	unroutable := refusal != nil
	if unroutable && p.toTopic() {
		pub.Mandatory = !d.settled // so that a transaction reports the message as released
	}
	if !p.watching && p.to.queue != "" && !unroutable && !topology.IsReplyQueue(p.to.queue) {
		p.watchQueue()
	}
	if state, ok := d.state.(wire10.TransactionalState); ok {
		err = p.addToTransaction(d, state, pub)
	} else {
		err = p.publish(ctx, d, pub, refusal)
	}
	if err == nil && unroutable && p.to.queue != "" {
		p.link.s.transactions.refuse(d.state)
		return queueDeleted(c.client.Info.VHost, p.to.queue)
	}
	return err
}

// prepare decodes the client's message into scratch.publication, and sets its exchange and routing key from the target address.
func (p *publisher) prepare(ctx context.Context, d *incoming, scratch *publishScratch) error {
	pub, in := &scratch.publication, &scratch.message
	*pub = core.Publication{Reliable: !d.settled || d.state != nil, Mandatory: !d.settled, Origin: p.link.s.c}
	m := &pub.Message
	in.JMS = p.link.jms
	if err := in.Read(d.payload, m); errors.Is(err, format10.ErrInvalidField) {
		return linkErrorf(wire10.InvalidField, "%v", err)
	} else if e, ok := errors.AsType[*wire10.Error](err); ok {
		return linkErrorf(wire10.DecodeError, "%s", e.Description)
	} else if err != nil {
		return linkErrorf(wire10.DecodeError, "%v", err)
	}
	to := &p.to
	if to.kind == addressNone {
		if err := p.parseTo(ctx, m, in.To); err != nil {
			return err
		}
		to = &p.lastParsed
	}
	m.Exchange = to.exchange
	switch {
	case !to.hasKey:
		m.RoutingKey = scratch.names.String(in.Subject)
	case to.kind == addressQueue:
		m.RoutingKey = to.queue
	default:
		m.RoutingKey = to.key
	}
	pub.View, pub.Mandatory, pub.Broadcast = message.Of(m), pub.Mandatory && !to.topic, to.topic
	return nil
}

// parseTo parses a message's "to" address into p.lastParsed. It is used on an anonymous relay, a link without a target address.
func (p *publisher) parseTo(ctx context.Context, m *queue.Message, to []byte) error {
	if to == nil {
		return linkErrorf(wire10.PreconditionFailed, "anonymous terminus requires 'to' address to be set")
	}
	if p.lastTo == string(to) && p.lastTo != "" && (p.lastKind == notJMS || p.lastKind == jmsKindOf(m)) {
		return nil
	}
	text := string(to)
	p.lastTo, p.lastKind = "", jmsKindOf(m)
	var err error
	if p.lastKind != notJMS && text != "" {
		p.lastParsed, err = p.link.s.jmsDestination(ctx, p.lastKind, text)
	} else if parsed, ok := parseAddressV2(text); ok {
		p.lastParsed = parsed
	} else {
		err = linkErrorf(wire10.PreconditionFailed, "bad 'to' address string: %.255s; use /queues/NAME, /exchanges/NAME or /exchanges/NAME/KEY", text)
	}
	if err == nil && !p.lastParsed.declare { // a queue that is declared on first use may have been deleted before the next message
		p.lastTo = text
	}
	return err
}

// toTopic reports whether the current message goes to a JMS topic.
func (p *publisher) toTopic() bool { return p.to.topic || p.lastParsed.topic }

// unroutableOutcome returns the outcome of a message that has reached no queue, or nil if that does not count as a failure.
func (p *publisher) unroutableOutcome(pub *core.Publication) wire10.DeliveryState {
	c, m := p.link.s.c, &pub.Message
	switch {
	case !pub.Route.Unroutable(), m.Exchange == "" && topology.IsReplyQueue(m.RoutingKey):
		return nil
	case p.toTopic() && c.isDeletedTopic(pub):
		return wire10.Rejected{Error: wire10.Errorf(wire10.NotFound, "no temporary topic '%s' in vhost '%s'", m.RoutingKey, c.client.Info.VHost)}
	case p.toTopic():
		return nil
	case p.lastKind != notJMS && p.lastParsed.kind == addressQueue: // Qpid JMS turns this condition into an InvalidDestinationException
		return wire10.Rejected{Error: wire10.Errorf(wire10.NotFound, "no queue '%s' in vhost '%s'", m.RoutingKey, c.client.Info.VHost)}
	}
	return wire10.Released{}
}

// reject handles a failed publish. If the link is still usable and the client expects an outcome, it rejects only the delivery. Otherwise
// it returns the error to end the link or the session.
func (p *publisher) reject(d *incoming, err error) error {
	f, relay := p.link.s.c.refusePublish(err), p.to.kind == addressNone
	if f.scope != linkScope {
		return f
	}
	switch f.reason.Condition {
	case wire10.PreconditionFailed:
	case wire10.NotFound, wire10.InvalidField:
		if relay {
			break
		}
		p.link.finish(d.id, d.settled, wire10.Released{})
		return f
	default:
		return f
	}
	if d.settled || d.state != nil {
		reason := *f.reason
		reason.Info = wire10.Map{{Key: wire10.Symbol("delivery-tag"), Value: append([]byte{}, d.tag...)}}
		return &failure{reason: &reason, cause: f.cause, counted: true}
	}
	p.link.finish(d.id, false, wire10.Rejected{Error: f.reason})
	return nil
}

func (p *publisher) routingFailed(d *incoming, pub *core.Publication, err error) error {
	client := p.link.s.c.client
	switch {
	case errors.Is(err, core.ErrSessionStopped):
		return nil
	case errors.Is(err, core.ErrNoLease) && !d.settled && d.state == nil:
		p.link.s.core.Reject(p.track(d.id), err)
		return nil
	case classify(err).scope == linkScope && pub.View.HasUserID() && string(pub.View.UserID) != client.Info.User && !client.Identity().Impersonates():
		return p.link.s.c.refusePublish(
			linkErrorf(wire10.UnauthorizedAccess, "user_id property set to '%s' but authenticated user was '%s'", pub.View.UserID, client.Info.User))
	}
	return p.reject(d, err)
}

// publish sends a routed message to its queues. The outcome is "accepted" only after every queue has confirmed the message. If refusal is
// not nil, the message has no queues, and refusal is its outcome.
func (p *publisher) publish(ctx context.Context, d *incoming, pub *core.Publication, refusal wire10.DeliveryState) error {
	l := p.link
	var tag uint64
	if !d.settled && refusal == nil {
		tag = p.track(d.id)
	} else if !d.settled {
		l.s.core.Count(stats.NoQueue, stats.PublishConfirm, 1) // count the confirm here, because the core counts only messages with a confirm tag
	}
	if err := l.s.core.Publish(ctx, pub, tag); err != nil {
		return atLeast(sessionScope, err) // end the session, or the core would wait forever for this message's outcome
	}
	if tag == 0 {
		l.finish(d.id, d.settled, refusal) // refusal is nil only for a presettled message, which gets no outcome
	}
	return nil
}

// pendingPublishes holds a session's unsettled publishes until they are confirmed. In each list entry, Tag is the confirm tag, Seq is
// the delivery ID, and At is topicMessage or 0.
type pendingPublishes struct {
	lastTag uint64
	list    unacked.List[publisher]
}

// topicMessage marks a pending message for a JMS topic.
const topicMessage = 1

// track assigns a confirm tag to the given delivery ID, so that the confirm can later be matched to the delivery.
func (p *publisher) track(id uint32) uint64 {
	var mark int64
	if p.toTopic() {
		mark = topicMessage
	}
	s := p.link.s
	s.mu.Lock()
	defer s.mu.Unlock()
	s.publishes.lastTag++
	s.publishes.list.Add(s.publishes.lastTag, uint64(id), p, mark)
	return s.publishes.lastTag
}

// forgetPublishesLocked stops tracking the link's unconfirmed publishes, so that the link can be garbage collected.
func (l *link) forgetPublishesLocked() {
	if l.unfinished == 0 {
		return
	}
	var tags []uint64
	for e := range l.s.publishes.list.All() {
		if e.Owner.link == l {
			tags = append(tags, e.Tag)
		}
	}
	for _, tag := range tags {
		l.s.publishes.list.Take(tag)
	}
}

// Confirmed settles the client's publishes once the queues have confirmed or failed them. It implements confirm.Listener.
func (s *session) Confirmed(tags []uint64, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, tag := range tags {
		if e, ok := s.publishes.list.Take(tag); ok {
			e.Owner.link.finishLocked(uint32(e.Seq), false, e.Owner.outcome(err, e.At == topicMessage))
		}
	}
}

func (p *publisher) outcome(err error, topic bool) wire10.DeliveryState {
	// With ErrLost, only nondurable subscriptions missed the message, and they ended with their node. Sending it again would duplicate it
	// for the other subscribers.
	if err == nil || (topic && errors.Is(err, confirm.ErrLost)) {
		return wire10.Accepted{}
	}
	reason, e := "unavailable", wire10.Errorf(wire10.InternalError, "the message was not confirmed, because a queue is unavailable; send it again")
	if errors.Is(err, confirm.ErrRefused) {
		reason, e = "maxlen", wire10.Errorf(wire10.ResourceLimitExceeded, "%v", confirm.ErrRefused)
	}
	if p.to.queue != "" {
		e.Info = wire10.Map{{Key: wire10.Symbol("queue"), Value: p.to.queue}}
	}
	e.Info = append(e.Info, wire10.Entry{Key: wire10.Symbol("reason"), Value: wire10.Symbol(reason)})
	return wire10.Rejected{Error: e}
}
