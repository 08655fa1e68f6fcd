package amqp10

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/filter"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire10"
)

// The capabilities of a source that belongs to a shared subscription.
const (
	capabilityShared wire10.Symbol = "shared"
	capabilityGlobal wire10.Symbol = "global" // the container ID is not part of the subscription's identity
)

// subscriptionPrefix begins the name of each subscription's queue.
const subscriptionPrefix = "jms-subscription-"

// The queue arguments that hold a subscription's terms.
const (
	topicArgument   = "x-jms-topic"
	filtersArgument = "x-jms-filters"
	noLocalArgument = "x-jms-no-local"
	sharedArgument  = "x-jms-shared"
)

// subscription is a JMS topic subscription: a queue that is bound to topicExchange.
type subscription struct {
	s       *session
	name    string // as the client knows it
	queue   string
	durable bool
	created bool // by this attach
	terms
}

// terms say which messages a subscription gets. They are stored with its queue, so that any node can resume it.
type terms struct {
	topic   string
	filters string // the text of a filter.Set
	noLocal string // the publisher whose messages it does not get: see conn.origins
	shared  bool
}

func termsOf(q *topology.Queue) (t terms) {
	t.topic, _ = q.Arguments[topicArgument].(string)
	t.filters, _ = q.Arguments[filtersArgument].(string)
	t.noLocal, _ = q.Arguments[noLocalArgument].(string)
	t.shared, _ = q.Arguments[sharedArgument].(bool)
	return t
}

func (t terms) arguments() map[string]any {
	arguments := map[string]any{topicArgument: t.topic}
	if t.filters != "" {
		arguments[filtersArgument] = t.filters
	}
	if t.noLocal != "" {
		arguments[noLocalArgument] = t.noLocal
	}
	if t.shared {
		arguments[sharedArgument] = true
	}
	return arguments
}

// namedSubscription identifies a durable or shared subscription. Link names are unique in a connection, so Qpid JMS
// appends "|" and a suffix to the name of a shared subscription.
func (s *session) namedSubscription(link string, durable, shared, global bool) *subscription {
	name, scope := link, "container:"+s.c.open.ContainerID
	if shared {
		name, _, _ = strings.Cut(link, "|")
	}
	if global {
		scope = "global"
	}
	readable := strings.Map(func(c rune) rune {
		if c <= ' ' || c > '~' {
			return '_'
		}
		return c
	}, name)
	hash := sha256.Sum256(fmt.Appendf(nil, "%t %q %q", durable, scope, name))
	return &subscription{s: s, name: name, durable: durable, queue: fmt.Sprintf("%s%.64s-%x", subscriptionPrefix, readable, hash[:16])}
}

// resolveTopic resolves a source that is a topic, and a null source, which refers to a durable subscription.
func resolveTopic(ctx context.Context, p *sourcePlan) (bool, error) {
	s, source := p.link.s, p.link.attach.Source
	if source == nil {
		return true, resumeSubscription(ctx, s, p)
	}
	if source.Dynamic || !isTopic(source.Capabilities) {
		if p.noLocal {
			return false, linkErrorf(wire10.NotImplemented, "the no-local filter needs a source with the capability 'topic'")
		}
		return false, nil
	}
	sub, err := s.newSubscription(p)
	if err == nil {
		err = sub.declare(ctx)
	}
	if err == nil {
		sub.complete(p)
	}
	return true, err
}

// newSubscription checks a source that is a topic.
func (s *session) newSubscription(p *sourcePlan) (*subscription, error) {
	source := p.link.attach.Source
	topic, err := s.c.sourceTopic(source)
	if err != nil {
		return nil, err
	}
	for argument := range p.options.Arguments { // the core would refuse it only after a subscription was replaced
		if strings.HasPrefix(argument, "x-stream-") {
			return nil, linkErrorf(wire10.PreconditionFailed, "a topic subscription cannot have a stream filter")
		}
	}
	durable, shared := source.Durable != 0, slices.Contains(source.Capabilities, capabilityShared)
	switch {
	case shared && p.noLocal:
		return nil, linkErrorf(wire10.NotImplemented, "a shared subscription cannot have the no-local filter")
	case durable && slices.Contains(source.Capabilities, capabilityTemporaryTopic):
		return nil, linkErrorf(wire10.NotAllowed, "a temporary topic cannot have a durable subscription")
	}
	sub := &subscription{s: s, name: p.link.attach.Name, queue: subscriptionPrefix + core.RandomName()}
	if durable || shared {
		sub = s.namedSubscription(p.link.attach.Name, durable, shared, shared && slices.Contains(source.Capabilities, capabilityGlobal))
	}
	sub.terms = terms{topic: topic, filters: p.options.Filters.Text(), shared: shared}
	if connection, container := s.c.origins(); p.noLocal && durable {
		sub.noLocal = container
	} else if p.noLocal {
		sub.noLocal = connection
	}
	return sub, nil
}

// resumeSubscription attaches a link with a null source to the durable subscription of its name. Qpid JMS does that
// to unsubscribe, and closes the link at once.
func resumeSubscription(ctx context.Context, s *session, p *sourcePlan) error {
	global := slices.Contains(p.link.attach.DesiredCapabilities, capabilityGlobal)
	sub := s.namedSubscription(p.link.attach.Name, true, global, global)
	existing, err := sub.find(ctx)
	switch {
	case err != nil:
		return err
	case existing.Queue == nil:
		return linkErrorf(wire10.NotFound, "the link has no source, and there is no durable subscription '%.255s'", sub.name)
	case existing.Consumers > 0:
		return sub.inUse()
	}
	sub.terms = termsOf(existing.Queue)
	if p.options.Filters, err = filter.ParseSet(sub.filters); err != nil {
		return fmt.Errorf("read the filters of queue '%s': %w", sub.queue, err)
	}
	p.answer = &wire10.Source{
		Address: wire10.Some(sub.topic), Durable: 1, DistributionMode: wire10.DistributionCopy, Capabilities: []wire10.Symbol{capabilityTopic},
	}
	sub.complete(p)
	return p.applyOutcomes()
}

// complete makes the subscription's queue the source of a link.
func (sub *subscription) complete(p *sourcePlan) {
	p.queue, p.subscription = sub.queue, true
	p.release = func(ctx context.Context, closed bool) {
		if refused := p.link.sender == nil; refused && sub.created {
			sub.discard(ctx) // the client does not know of it, so it would fill forever
		} else if err := sub.release(ctx, closed); err != nil {
			p.link.sendError(classify(err)) // as the response to the client's detach
		}
	}
	p.options.DiscardUnselected, p.options.Exclusive = true, !sub.shared
	if slices.Contains(p.link.attach.DesiredCapabilities, capabilitySharedSubscriptions) {
		p.link.reply.OfferedCapabilities = []wire10.Symbol{capabilitySharedSubscriptions}
	}
	if p.answer.ExpiryPolicy = wire10.ExpiryLinkDetach; sub.durable {
		p.answer.ExpiryPolicy = wire10.ExpiryNever
	}
}

// find returns the subscription's queue. Its field Queue is nil if there is none.
func (sub *subscription) find(ctx context.Context) (core.QueueInfo, error) {
	info, err := sub.s.core.DeclareQueue(ctx, core.QueueSpec{Name: sub.queue, Passive: true})
	if err != nil && core.Classify(err).Kind == core.NotFound {
		return core.QueueInfo{}, nil
	}
	return info, err
}

// declare creates or resumes the subscription. It always binds, because a failure may have interrupted the creation.
func (sub *subscription) declare(ctx context.Context) error {
	client, named := sub.s.c.client, sub.durable || sub.shared
	binding := topology.Binding{VHost: client.Info.VHost, Source: topicExchange, Destination: sub.queue, RoutingKey: sub.topic}
	// A client that may not subscribe must not replace an existing subscription.
	if err := client.CheckQueueAccess(auth.Read, sub.queue); err != nil {
		return err
	}
	if err := core.CheckBinding(client.Identity(), sub.s.c.limits.Definitions.View, &binding); err != nil {
		return err
	}
	if named {
		if err := sub.deleteIfChanged(ctx); err != nil {
			return err
		}
	}
	info, err := sub.s.core.DeclareQueue(ctx, core.QueueSpec{
		Name: sub.queue, Durable: named, Exclusive: !named, AutoDelete: !sub.durable, Arguments: sub.arguments(), SkipCounts: true,
	})
	if err != nil {
		return err
	}
	if termsOf(info.Queue) != sub.terms { // another client has just created it
		return sub.inUse()
	}
	sub.created = info.Created
	if err = sub.s.core.Bind(ctx, binding); err != nil && sub.created {
		sub.discard(ctx)
	}
	return err
}

// deleteIfChanged deletes an existing subscription of the same name that has other terms, as JMS requires.
func (sub *subscription) deleteIfChanged(ctx context.Context) error {
	existing, err := sub.find(ctx)
	if err != nil || existing.Queue == nil {
		return err
	}
	switch old := termsOf(existing.Queue); {
	case old.shared != sub.shared:
		return linkErrorf(wire10.NotAllowed, "a shared and an unshared subscription cannot both have the name '%.255s'; unsubscribe first", sub.name)
	case old != sub.terms:
		return sub.delete(ctx)
	case !sub.shared && existing.Consumers > 0:
		return sub.inUse()
	}
	return nil
}

// release ends a durable subscription if the client has closed the link, and another one if it has no consumer left.
func (sub *subscription) release(ctx context.Context, closed bool) error {
	if sub.durable && closed {
		return sub.delete(ctx)
	}
	if !sub.durable {
		sub.discard(ctx)
	}
	return nil
}

// delete deletes the subscription unless it has a consumer.
func (sub *subscription) delete(ctx context.Context) error {
	_, err := sub.s.core.DeleteQueue(ctx, sub.queue, true, false)
	if errors.Is(err, leader.ErrInUse) {
		return sub.inUse()
	}
	return err
}

// discard is like delete, for a caller that cannot report a failure. Without a first consumer, not even an auto-delete
// queue would go away by itself.
func (sub *subscription) discard(ctx context.Context) {
	if ctx.Err() != nil {
		return // the connection is gone, which ends its consumers and deletes its exclusive queues
	}
	if _, err := sub.s.core.DeleteQueue(ctx, sub.queue, true, sub.durable); err != nil && !errors.Is(err, leader.ErrInUse) {
		sub.s.core.Logger().Warn("cannot delete the queue of a topic subscription", "queue", sub.queue, "error", err)
	}
}

func (sub *subscription) inUse() error {
	return linkErrorf(wire10.ResourceLocked, "subscription '%.255s' has an active consumer", sub.name)
}
