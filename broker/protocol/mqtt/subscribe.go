package mqtt

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/topicfilter"
	"github.com/warrenmq/warren/broker/topology"
)

// handleSubscribe pauses deliveries while changing the subscriptions, so that SUBACK precedes any message for the new subscriptions.
func (c *conn) handleSubscribe(ctx context.Context, p *packet.Subscribe) error {
	subs, err := c.parseFilters(p)
	if err != nil {
		return err
	}
	c.box.pause()
	reply := packet.Suback{Type: packet.SUBACK, ID: p.ID, Reasons: make([]packet.Reason, len(subs))}
	var retained []retainedMessage
	var fatal error
	for i, s := range subs {
		err := fatal
		if err == nil {
			retained, err = c.subscribe(ctx, s, retained)
		}
		reply.Reasons[i] = packet.Reason(s.options.QoS())
		if err != nil {
			reply.Reasons[i], fatal = reasonOf(err).In(packet.SUBACK), c.subscriptionError(err)
		}
	}
	if fatal == nil {
		if retained, err = c.enqueueRetained(ctx, retained); err != nil {
			return err
		}
	}
	c.out.sendEncoded(reply.Append(nil, c.version))
	if fatal == nil {
		c.box.resume(retained)
	}
	return fatal
}

// parseFilters returns a subscription for each filter. An overlong filter does not fail the packet; only that filter is rejected later.
func (c *conn) parseFilters(p *packet.Subscribe) ([]*subscription, error) {
	subs := make([]*subscription, len(p.Filters))
	for i, f := range p.Filters {
		s := &subscription{options: f.Options, id: p.Properties.Number(packet.SubscriptionIdentifier, 0)}
		var err error
		if s.share, s.filter, err = topicfilter.Parse(f.Filter); errors.Is(err, topicfilter.ErrTooLong) {
			s.share, s.filter = "", f.Filter
		} else if err != nil {
			return nil, packet.Errorf(packet.TopicFilterInvalid, "%v", err)
		}
		if s.share != "" && s.options.Has(packet.NoLocal) {
			return nil, packet.Errorf(packet.ProtocolError, "the shared subscription %q must not set No Local", f.Filter)
		}
		if s.share == "" && c.settings.bridge {
			s.options |= packet.NoLocal | packet.RetainAsPublished
		}
		s.queued = s.share != "" || s.options.QoS() > 0 || c.session.durable
		subs[i] = s
	}
	return subs, nil
}

// subscriptionError returns err if this failure of one topic filter must close the whole connection, and nil otherwise.
func (c *conn) subscriptionError(err error) error {
	if reasonOf(err) == packet.TopicFilterInvalid || (denied(err) && !c.server.cfg.DisconnectOnUnauthorized) {
		c.deny("subscription", err)
		return nil
	}
	return err
}

// subscribe adds or replaces one subscription. It appends the subscription's retained messages to the given slice.
func (c *conn) subscribe(ctx context.Context, s *subscription, retained []retainedMessage) ([]retainedMessage, error) {
	old := c.box.subs.find(s.share, s.filter)
	if n := max(len(s.filter), len(c.server.converter.BindingKey(s.filter))); n > topicfilter.MaxLength {
		return retained, packet.Errorf(packet.TopicFilterInvalid, "topic filter %.64q has %d bytes; the limit is %d", s.filter, n, topicfilter.MaxLength)
	}
	if old == nil && c.box.subs.len() >= maxSubscriptions {
		return retained, packet.Errorf(packet.QuotaExceeded, "the session has reached its limit of %d subscriptions", maxSubscriptions)
	}
	if err := c.checkSubscription(s, auth.Configure, auth.Write, auth.Read); err != nil {
		return retained, err
	}
	if old == nil || old.options != s.options || old.id != s.id {
		if err := c.replace(ctx, old, s); err != nil {
			return retained, err
		}
	}
	if s.share != "" || s.options.Has(packet.NoRetained) || (s.options.Has(packet.RetainedIfNew) && old != nil) {
		return retained, nil
	}
	return c.appendRetained(ctx, retained, s)
}

// replace starts subscription s before ending the old one (which may be nil), so that no message is missed.
func (c *conn) replace(ctx context.Context, old, s *subscription) (err error) {
	switch {
	case s.share != "":
		return c.joinShare(ctx, old, s)
	case old != nil:
		err = c.pinInFlight(ctx)
	}
	if err != nil {
		return err
	}
	if s.queued {
		err = c.subscribeQueue(ctx, s)
	} else {
		s.entry, err = c.server.feeds.subscribe(ctx, c, s.filter)
	}
	if err != nil {
		return err
	}
	c.box.put(s)
	if old == nil {
		return nil
	}
	old.entry.remove()
	return c.unbind(ctx, old, s)
}

func (c *conn) subscribeQueue(ctx context.Context, s *subscription) error {
	if err := c.ensureQueue(ctx); err != nil {
		return err
	}
	b, err := c.bind(ctx, s, mqttstate.QueueName(c.key.ClientID))
	s.bindings = []topology.Binding{b}
	return err
}

// ensureQueue declares the session's queue and starts consuming from it. It does nothing if the queue is already open.
func (c *conn) ensureQueue(ctx context.Context) error {
	if c.box.queue != nil {
		return nil
	}
	name := mqttstate.QueueName(c.key.ClientID)
	if err := c.declareQueue(ctx, name, c.session.durable); err != nil {
		return err
	}
	if c.session.durable {
		if err := c.update(ctx, mqttstate.Update{HasQueue: true}); err != nil {
			return err
		}
	}
	return c.openQueue(ctx, name, nil)
}

// declareQueue creates a replicated queue if durable is set, and an exclusive queue otherwise. It reuses an existing replicated queue
// regardless of that queue's arguments.
func (c *conn) declareQueue(ctx context.Context, name string, durable bool) error {
	existing := c.server.findQueue(c.key.VHost, name)
	if existing != nil && !existing.Exclusive && durable {
		return nil
	}
	if existing != nil && existing.Exclusive && existing.Owner != c.client.Info.ID { // a connection on an unreachable node left this exclusive queue behind
		if err := c.client.CheckQueueAccess(auth.Configure, name); err != nil {
			return err
		}
		if err := c.server.deleteQueue(ctx, existing); err != nil {
			return err
		}
	}
	kind := "classic"
	if durable && c.server.cfg.QuorumQueues {
		kind = "quorum"
	}
	_, err := c.core.DeclareQueue(ctx, core.QueueSpec{
		Name: name, Durable: true, Exclusive: !durable, Arguments: map[string]any{"x-queue-type": kind}, SkipCounts: true,
	})
	return quotaError(err)
}

// quotaError maps a failed precondition to Quota Exceeded. When a new queue is declared, the only precondition is the queue limit.
func quotaError(err error) error {
	if errors.Is(err, topology.ErrPreconditionFailed) {
		return packet.Errorf(packet.QuotaExceeded, "%s", core.Classify(err).Text)
	}
	return err
}

func (c *conn) handleUnsubscribe(ctx context.Context, p *packet.Subscribe) error {
	subs, err := c.parseFilters(p)
	if err != nil {
		return err
	}
	c.box.pause()
	reply := packet.Suback{Type: packet.UNSUBACK, ID: p.ID, Reasons: make([]packet.Reason, len(subs))}
	var fatal error
	for i, named := range subs {
		s := c.box.subs.find(named.share, named.filter)
		if s == nil {
			reply.Reasons[i] = packet.NoSubscriptionExisted
		} else if err := c.unsubscribe(ctx, s); err != nil {
			reply.Reasons[i], fatal = reasonOf(err).In(packet.UNSUBACK), cmp.Or(fatal, c.subscriptionError(err))
		}
	}
	if c.version != packet.V5 && slices.ContainsFunc(reply.Reasons, packet.Reason.Failed) {
		return cmp.Or(fatal, errors.New("UNSUBSCRIBE was denied, which MQTT 3 cannot report"))
	}
	c.out.sendEncoded(reply.Append(nil, c.version))
	if fatal == nil {
		c.box.resume(nil)
	}
	return fatal
}

func (c *conn) unsubscribe(ctx context.Context, s *subscription) error {
	if s.share != "" {
		return c.leaveShare(ctx, s)
	}
	if err := c.pinInFlight(ctx); err != nil {
		return err
	}
	if err := c.unbind(ctx, s, nil); err != nil {
		return err
	}
	c.box.remove(s)
	s.entry.remove()
	return nil
}

func (c *conn) leaveFeed() {
	for _, s := range c.box.subs.plain {
		s.entry.remove()
	}
}
