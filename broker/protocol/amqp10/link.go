package amqp10

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/wire10"
)

// link holds the state common to all links. Its behavior comes from a receiver or sender, which an opener creates.
type link struct {
	s      *session
	name   string
	handle uint32
	jms    bool           // the link belongs to a JMS client
	attach *wire10.Attach // the client's attach frame
	reply  *wire10.Attach // the server's attach frame; the link's opener fills it in
	// excessBytes is the memory used by the client's attach frame in excess of smallAttachBytes.
	excessBytes int

	// Either receiver or sender is set, unless the attach was refused.
	receiver receiver
	sender   sender

	// For a link on which the client sends.
	creditWindow uint32           // credit granted at a time; guarded by session.mu once the opener returns
	partial      *partialDelivery // incompletely received delivery; used only by the reader goroutine

	// Guarded by session.mu. If the client is the receiving end, link.sender maintains deliveryCount and credit.
	deliveryCount, credit uint32
	unfinished            int  // number of received deliveries without an outcome
	paused                bool // no credit is granted
	detached              bool // whether the link or its session has ended; written only by the reader goroutine
	detachSent            bool
}

// endpoint is the server's end of a link.
type endpoint interface {
	// start runs on the reader, after the server's attach is queued.
	start(ctx context.Context)
	// recheck runs on the reader, after permissions have changed.
	recheck(ctx context.Context) error
	// describe adds to the link's entry in a listing.
	describe(i *core.LinkInfo)
	// heldPresettled returns the number of presettled messages that are buffered under backpressure.
	heldPresettled() int
	// close is called once, before the client is notified. It may block until ctx is done.
	close(ctx context.Context, why ending)
}

// endpointDefaults has the methods that most endpoints do not need.
type endpointDefaults struct{}

func (endpointDefaults) start(context.Context)         {}
func (endpointDefaults) recheck(context.Context) error { return nil }
func (endpointDefaults) describe(*core.LinkInfo)       {}
func (endpointDefaults) heldPresettled() int           { return 0 }

// receiver is an endpoint that receives messages from the client.
type receiver interface {
	endpoint
	// receive handles a complete delivery and must not retain d. On success, link.finish must be called eventually.
	receive(ctx context.Context, d *incoming) error
}

// sender is an endpoint that sends messages to the client.
type sender interface {
	endpoint
	// flow handles the link fields of a flow frame, including echo and drain.
	flow(ctx context.Context, f *wire10.Flow) error
	// settle applies an outcome to the given deliveries. It must not retain tags. A nil state means that the client settled without an
	// outcome.
	settle(ctx context.Context, tags []uint64, state wire10.DeliveryState) error
	// encode appends a message's leading sections to dst, and returns the remaining sections without copying them. The writer goroutine
	// calls it immediately before the write, with session.mu held.
	encode(dst []byte, o *outgoing, now time.Time) (head []byte, rest [3][]byte, err error)
	// encoded is called after encode, once the message's last frame has been built. The caller holds session.mu.
	encoded(d *core.Delivery)
}

// endpoint returns the link's receiver or sender, or nil if the attach was refused.
func (l *link) endpoint() endpoint {
	if l.receiver != nil {
		return l.receiver
	}
	return l.sender
}

func (s *session) attach(ctx context.Context, a *wire10.Attach, frameBytes int) error {
	excess := max(s.c.attachBytes(a, frameBytes)-smallAttachBytes, 0)
	switch {
	case a.Handle > s.handleMax:
		return connectionErrorf(wire10.FramingError, "link handle value (%d) exceeds maximum link handle value (%d)", a.Handle, s.handleMax)
	case s.links[a.Handle] != nil:
		return sessionErrorf(wire10.HandleInUse, "link handle %d is already in use", a.Handle)
	case excess > 0 && excess+s.c.excessAttachBytes() > maxExcessAttachBytes: // end the session, because refusing only the link would still retain the attach frame
		return sessionErrorf(wire10.ResourceLimitExceeded,
			"the filters and properties of the connection's links need more than %d bytes of memory, not counting %d for each link; "+
				"use shorter filters and properties, or more connections", maxExcessAttachBytes, smallAttachBytes)
	}
	l := s.newLink(a)
	l.excessBytes = excess
	err := l.scopeJMSRefusal(l.open(ctx))
	if err == nil {
		err = l.checkReplySize()
	}
	if err != nil || s.stopped { // the session may have failed while the opener waited
		return l.refuse(ctx, err)
	}
	s.addLink(l)
	if e := l.endpoint(); e != nil {
		e.start(ctx)
	}
	return nil
}

func (s *session) newLink(a *wire10.Attach) *link {
	reply := &wire10.Attach{
		Name: a.Name, Handle: a.Handle, Role: !a.Role, Coordinator: a.Coordinator,
		SenderSettleMode: a.SenderSettleMode, ReceiverSettleMode: a.ReceiverSettleMode, // some clients give up if a mode differs from their request
	}
	if a.Source != nil {
		source := *a.Source
		source.Filter, reply.Source = nil, &source
	}
	if a.Target != nil {
		reply.Target = new(*a.Target)
	}
	l := &link{s: s, name: a.Name, handle: a.Handle, jms: isJMSAttach(a), attach: a, reply: reply}
	if a.Role == wire10.Sender {
		reply.MaxMessageSize = s.c.limits.MaxMessageBytes
		l.creditWindow, l.deliveryCount = s.c.server.cfg.LinkCredit, a.InitialDeliveryCount.Or(0)
	} else {
		reply.InitialDeliveryCount, reply.MaxMessageSize = wire10.Some[uint32](0), a.MaxMessageSize
	}
	return l
}

// open creates the link's receiver or sender, using the first opener that accepts the attach frame.
func (l *link) open(ctx context.Context) error {
	if err := l.s.checkLimits(); err != nil {
		return err
	}
	switch a := l.attach; {
	case len(a.Unsettled) > 0 || a.IncompleteUnsettled:
		return linkErrorf(wire10.NotImplemented, "link recovery is not supported")
	case a.ReceiverSettleMode == wire10.ReceiverSecond && a.SenderSettleMode != wire10.SenderSettled:
		return linkErrorf(wire10.NotImplemented, "rcv-settle-mode second is not supported")
	case a.Role == wire10.Sender:
		return tryOpeners(ctx, l, receiverOpeners, &l.receiver)
	}
	return tryOpeners(ctx, l, senderOpeners, &l.sender)
}

func tryOpeners[E endpoint](ctx context.Context, l *link, openers []func(context.Context, *link) (E, error), result *E) error {
	for _, open := range openers {
		e, err := open(ctx, l)
		if err != nil {
			return err
		}
		if any(e) != nil {
			*result = e
			return nil
		}
	}
	return linkErrorf(wire10.NotImplemented, "this kind of link is not supported")
}

// checkReplySize fails if the server's attach frame exceeds the client's frame size limit. The frame can be large because it echoes much of
// the client's attach frame.
func (l *link) checkReplySize() error {
	if size, limit := len(wire10.AppendFrame(nil, 0, l.reply)), l.s.c.frameMax; size > int(limit) {
		return connectionErrorf(wire10.FrameSizeTooSmall, "the response to attach has %d bytes, but max-frame-size is %d", size, limit)
	}
	return nil
}

// addLink registers the link and sends the server's attach.
func (s *session) addLink(l *link) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.links[l.handle] = l
	s.excessBytes += l.excessBytes
	s.sendFrameLocked(l.reply)
	l.grantLocked()
}

// refuse rejects a link by sending an attach frame with a null terminus, followed by a detach frame. If err is a session or connection
// error, refuse returns it instead.
func (l *link) refuse(ctx context.Context, err error) error {
	s := l.s
	l.stop(ctx, ending{err: err})
	if s.stopped || ctx.Err() != nil || classify(err).scope != linkScope {
		return err
	}
	if l.attach.Role == wire10.Sender {
		l.reply.Target, l.reply.Coordinator = nil, nil
	} else {
		l.reply.Source = nil
	}
	if err := l.checkReplySize(); err != nil {
		return err
	}
	s.addLink(l)
	l.sendError(classify(err))
	return nil
}

func (s *session) detach(ctx context.Context, d *wire10.Detach) error {
	l, err := s.link(d.Handle)
	if err != nil {
		return err
	}
	if d.Error != nil {
		s.c.client.Logger().Info("client detached a link with an error", "link", l.name, "error", d.Error)
	}
	closed := d.Closed
	finish := func(ctx context.Context) { l.finishDetach(ctx, closed) }
	if l.heldPresettled() > 0 {
		s.c.postpone(&postponed{channel: s.channel, handle: wire10.Some(l.handle), links: []*link{l}, finish: finish})
	} else {
		finish(ctx)
	}
	return nil
}

// finishDetach responds to the client's detach, and frees the handle.
func (l *link) finishDetach(ctx context.Context, closed bool) {
	s := l.s
	if !l.detached {
		why := ending{byClient: true, closed: closed}
		ctx, cancel := s.boundAfterCommits(ctx, why)
		defer cancel()
		l.stop(ctx, why)
	}
	l.sendDetach(&wire10.Detach{Handle: l.handle, Closed: closed})
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.links, l.handle)
	s.excessBytes -= l.excessBytes
}

// fail ends the link, its session or its connection, depending on the scope of the error. The handle stays in use
// until the client has responded.
func (l *link) fail(ctx context.Context, err error) {
	switch f := classify(err); {
	case l.detached || ctx.Err() != nil:
	case f.scope != linkScope:
		l.s.fail(ctx, f)
	default:
		why := ending{err: f}
		ctx, cancel := l.s.boundAfterCommits(ctx, why)
		defer cancel()
		l.stop(ctx, why)
		l.sendError(f)
	}
}

// failLater schedules link.fail on the reader goroutine. Any goroutine may call it.
func (l *link) failLater(err error) { l.s.c.post(func(ctx context.Context) { l.fail(ctx, err) }) }

func (l *link) sendError(f *failure) {
	c := l.s.c
	c.countRefusal(f)
	c.client.Logger().Info("link error", "link", l.name, "user", c.client.Info.User, "error", f)
	l.sendDetach(&wire10.Detach{Handle: l.handle, Closed: true, Error: c.fit(f.reason)})
}

func (l *link) sendDetach(d *wire10.Detach) {
	l.s.mu.Lock()
	defer l.s.mu.Unlock()
	if !l.detachSent {
		l.detachSent = true
		l.s.sendFrameLocked(d)
		l.forgetPublishesLocked()
	}
}

// stop drops the link's unfinished transfers in both directions, and closes its endpoint. Further calls do nothing.
func (l *link) stop(ctx context.Context, why ending) {
	if !l.detached && l.endpoint() != nil {
		l.s.awaitCommits(ctx)
	}
	if l.detached {
		return
	}
	l.markDetached()
	l.dropPartial()
	if e := l.endpoint(); e != nil {
		e.close(ctx, why)
	}
}

func (l *link) markDetached() {
	s := l.s
	s.mu.Lock()
	defer s.mu.Unlock()
	l.detached = true
	if l.sender != nil {
		s.queue.remove(l)
		l.takeUnsettledLocked()
		s.scheduleLocked() // the dropped transfers may have been holding up other links' output in the send queue
	}
}

// An opener creates a link's endpoint. The openers are tried in order for each attach frame. An opener returns nil, nil if it does not
// handle the link. If it fails, it must undo its side effects.

// receiverOpeners open links on which the client sends.
var receiverOpeners = []func(context.Context, *link) (receiver, error){
	openManagementRequests,
	openCoordinator,
	openTopicTarget,
	openDynamicTarget,
	openPublisher,
}

// senderOpeners open links on which the client receives.
var senderOpeners = []func(context.Context, *link) (sender, error){
	openManagementResponses,
	openConsumer,
}
