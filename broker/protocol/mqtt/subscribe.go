package mqtt

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/topicfilter"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/errcode"
)

// handleSubscribe pauses deliveries while changing the subscriptions, so that SUBACK precedes any message for the new subscriptions.
func (c *conn) handleSubscribe(ctx context.Context, p *packet.Subscribe) error {
	subs, err := c.parseFilters(p)
	if err != nil {
		return err
	}
	reply := packet.Suback{Type: packet.SUBACK, ID: p.ID}
	var replayed, sys []*subscription
	var fatal error
	// Hold admission slots only for the subscription changes. The replay of retained messages can wait for a queue group, and holding slots
	// during that wait would delay other clients.
	err = c.paceFilters(ctx, p, func(ctx context.Context) error {
		c.box.pause()
		for changes := range c.batchFilters(subs) {
			c.subscribe(ctx, changes, fatal)
			c.awaitUnchanged(ctx, changes, (*filterChange).keepsOptions)
			for _, f := range changes {
				reason := packet.Reason(f.requested.options.QoS())
				if f.err != nil {
					reason, fatal = reasonOf(f.err).In(packet.SUBACK), cmp.Or(fatal, c.subscriptionError(f.err))
				} else if f.wantsRetained() && f.requested.isSys() {
					sys = append(sys, f.requested)
				} else if f.wantsRetained() {
					replayed = append(replayed, f.requested)
				}
				reply.Reasons = append(reply.Reasons, reason)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	if fatal == nil {
		if err := c.replayRetained(ctx, replayed); err != nil {
			return err
		}
	}
	c.out.sendEncoded(reply.Append(nil, c.version))
	if fatal == nil {
		c.box.resume()
		c.box.sendSys(sys)
	}
	return fatal
}

// parseFilters returns a subscription for each filter. An overlong share name does not fail the packet; only that filter is rejected later.
func (c *conn) parseFilters(p *packet.Subscribe) ([]*subscription, error) {
	reply := packet.Suback{Type: packet.SUBACK, Reasons: make([]packet.Reason, len(p.Filters))}
	if p.Type == packet.UNSUBSCRIBE {
		reply.Type = packet.UNSUBACK
	}
	if err := c.out.checkSize(reply.Type, len(reply.Append(nil, c.version))); err != nil {
		return nil, err
	}
	subs := make([]*subscription, len(p.Filters))
	for i, f := range p.Filters {
		s := &subscription{options: f.Options, id: p.Properties.Number(packet.SubscriptionIdentifier, 0)}
		var err error
		if s.share, s.filter, err = topicfilter.Parse(f.Filter); errors.Is(err, topicfilter.ErrTooLong) {
			s.share, s.filter, s.invalid = "", f.Filter, packet.Errorf(packet.TopicFilterInvalid, "the name of a shared subscription: %v", err)
		} else if err != nil {
			return nil, packet.Errorf(packet.TopicFilterInvalid, "%v", err)
		}
		if s.share != "" && s.options.Has(packet.NoLocal) {
			return nil, packet.Errorf(packet.ProtocolError, "the shared subscription %.300q must not set No Local", f.Filter)
		}
		if s.share == "" && c.settings.bridge {
			s.options |= packet.NoLocal | packet.RetainAsPublished
		}
		if s.share != "" && isSys(s.filter) {
			s.invalid = errSysShared
		}
		// A $SYS subscription needs a queue only to outlive the connection, because subscriptions are stored as bindings.
		s.queued = s.share != "" || (s.options.QoS() > 0 && !s.isSys()) || c.session.durable
		subs[i] = s
	}
	return subs, nil
}

// subscriptionError returns err if this failure of one topic filter must close the whole connection, and nil otherwise.
func (c *conn) subscriptionError(err error) error {
	if c.isFatal(err) {
		return err
	}
	c.deny("subscription", err)
	return nil
}

// isFatal reports whether a filter's error closes the connection. err may be nil.
func (c *conn) isFatal(err error) bool {
	if err == nil || errors.Is(err, budget.ErrFull) || reasonOf(err) == packet.TopicFilterInvalid {
		return false
	}
	return !denied(err) || c.server.cfg.DisconnectOnUnauthorized
}

// subscribe adds or replaces subscriptions, and sets the error of each change. If an earlier filter had a connection-closing error, fatal
// is that error and every change fails with it. A new subscription starts before the old one ends, so that no message is missed.
func (c *conn) subscribe(ctx context.Context, changes []*filterChange, fatal error) {
	var needed []*filterChange
	defer c.box.chargeSubscriptions()
	count, bytes := c.box.subs.len(), c.box.subs.bytes
	for _, f := range changes {
		f.err = fatal
		if fatal == nil {
			f.err = c.prepareSubscription(ctx, f, count, bytes)
		}
		if c.isFatal(f.err) {
			fatal = f.err
		}
		if f.err == nil && !f.keepsOptions() {
			needed = append(needed, f)
			if f.old == nil {
				count, bytes = count+1, bytes+f.requested.memory()
			}
		}
	}
	c.changeConcurrently(needed, func(f *filterChange) error { return c.startSubscription(ctx, f.old, f.requested) })
	needed = slices.DeleteFunc(needed, func(f *filterChange) bool { return f.err != nil })
	c.skipOwnPublishes(ctx, needed)
	var replaced []*filterChange
	for _, f := range needed {
		c.box.put(f.requested)
		if f.old != nil {
			f.old.entry.remove()
			replaced = append(replaced, f)
		}
	}
	c.changeConcurrently(replaced, func(f *filterChange) error { return c.unbind(ctx, f.old, f.requested) })
}

// prepareSubscription checks a change and runs its session-wide steps, which cannot run concurrently. count and bytes are the number of
// subscriptions and their memory use before the change.
func (c *conn) prepareSubscription(ctx context.Context, f *filterChange, count, bytes int) error {
	s := f.requested
	if s.invalid != nil {
		return s.invalid
	}
	if err := c.server.checkLength(c.server.converter.BindingKey(s.filter), packet.TopicFilterInvalid); err != nil {
		return err
	}
	if f.old == nil && count >= maxSubscriptions {
		return packet.Errorf(packet.QuotaExceeded, "the session has reached its limit of %d subscriptions", maxSubscriptions)
	}
	if err := c.checkSubscription(s, auth.Configure, auth.Write, auth.Read); err != nil || f.keepsOptions() {
		return err
	}
	if f.old == nil {
		if err := c.box.subsMemory.Grow(c.client, bytes+s.memory()); err != nil {
			return err
		}
	}
	if s.share != "" {
		return c.prepareShare(ctx, s)
	}
	if f.old != nil {
		if err := c.pinInFlight(ctx); err != nil {
			return err
		}
	}
	if s.queued {
		return c.ensureQueue(ctx)
	}
	return nil
}

// startSubscription makes the messages of s reach this connection. old may be nil.
func (c *conn) startSubscription(ctx context.Context, old, s *subscription) (err error) {
	switch {
	case s.share != "":
		return c.joinShare(ctx, old, s)
	case s.queued:
		return c.subscribeQueue(ctx, s)
	case s.isSys():
		return nil
	}
	s.entry, err = c.server.feeds.subscribe(ctx, c, s.filter)
	return err
}

// skipOwnPublishes waits until the client's earlier publishes have passed through the feed. The feed matches filters at delivery time, so a
// new subscription would otherwise get those messages. The wait is bounded, because an unrelated queue can delay a publish.
func (c *conn) skipOwnPublishes(ctx context.Context, changes []*filterChange) {
	i := slices.IndexFunc(changes, func(f *filterChange) bool { return f.requested.entry != nil })
	if i < 0 || c.publisher == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, core.CatchUpTimeout)
	defer cancel()
	err := c.core.AwaitEffects(ctx)
	if err == nil {
		err = changes[i].requested.entry.feed.catchUp(ctx)
	}
	if err != nil {
		c.log(slog.LevelDebug, "subscribing before the client's earlier messages are delivered", "error", err)
	}
}

func (c *conn) subscribeQueue(ctx context.Context, s *subscription) error {
	b, err := c.bind(ctx, s, mqttstate.QueueName(c.key.ClientID))
	s.bindings = []topology.Binding{b}
	return err
}

// ensureQueue declares the session's queue and starts consuming from it. It does nothing if the queue is already open.
//
// If the session is discarded during its first SUBSCRIBE, the queue can stay behind. It then collects messages until the next clean start
// or until an operator deletes it. The queue of a shared subscription can stay behind too, but without bindings.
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
// budget.ErrFull is returned unchanged, so that a lack of memory does not close the connection.
func quotaError(err error) error {
	if errors.Is(err, topology.ErrPreconditionFailed) && !errors.Is(err, budget.ErrFull) {
		return errcode.With(packet.Errorf(packet.QuotaExceeded, "%s", core.Classify(err).Text), errcode.Of(err))
	}
	return err
}

func (c *conn) handleUnsubscribe(ctx context.Context, p *packet.Subscribe) error {
	subs, err := c.parseFilters(p)
	if err != nil {
		return err
	}
	c.box.pause()
	reply := packet.Suback{Type: packet.UNSUBACK, ID: p.ID}
	var fatal error
	for changes := range c.batchFilters(subs) {
		c.unsubscribe(ctx, changes)
		c.awaitUnchanged(ctx, changes, func(f *filterChange) bool { return f.old == nil })
		for _, f := range changes {
			reason := packet.Success
			if f.old == nil && f.err == nil {
				reason = packet.NoSubscriptionExisted
			} else if f.err != nil {
				reason, fatal = reasonOf(f.err).In(packet.UNSUBACK), cmp.Or(fatal, c.subscriptionError(f.err))
			}
			reply.Reasons = append(reply.Reasons, reason)
		}
	}
	if c.version != packet.V5 && slices.ContainsFunc(reply.Reasons, packet.Reason.Failed) {
		return cmp.Or(fatal, errors.New("UNSUBSCRIBE was denied, which MQTT 3 cannot report"))
	}
	c.out.sendEncoded(reply.Append(nil, c.version))
	if fatal == nil {
		c.box.resume()
	}
	return fatal
}

// unsubscribe ends subscriptions, and sets the error of each change.
func (c *conn) unsubscribe(ctx context.Context, changes []*filterChange) {
	existing := slices.DeleteFunc(slices.Clone(changes), func(f *filterChange) bool { return f.old == nil })
	pin := sync.OnceValue(func() error { return c.pinInFlight(ctx) })
	c.changeConcurrently(existing, func(f *filterChange) error {
		if f.old.share != "" {
			return c.leaveShare(ctx, f.old)
		}
		if err := pin(); err != nil {
			return err
		}
		return c.unbind(ctx, f.old, nil)
	})
	ended := make(map[string]bool)
	for _, f := range existing {
		if f.err == nil && f.old.share == "" {
			c.box.remove(f.old)
			f.old.entry.remove()
			ended[f.old.filter] = true
		}
	}
	c.box.cancelSearches(ended)
	c.box.chargeSubscriptions()
}

func (c *conn) leaveFeed() {
	for _, s := range c.box.subs.plain {
		s.entry.remove()
	}
}
