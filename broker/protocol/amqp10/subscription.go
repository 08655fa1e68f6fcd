package amqp10

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/filter"
	"github.com/warrenmq/warren/broker/internal/jmstopic"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/stabletext"
)

// The capabilities of a source that belongs to a shared subscription.
const (
	capabilityShared wire10.Symbol = "shared"
	capabilityGlobal wire10.Symbol = "global" // excludes the container ID from the subscription's identity
)

// subscription is a JMS topic subscription: a queue that is bound to jmstopic.Exchange.
type subscription struct {
	s       *session
	name    string // subscription name used by the client
	queue   string
	durable bool
	created bool // this attach created the subscription's queue
	jmstopic.Terms
}

// The no-local filter of a durable subscription names a container. That of any other subscription names a connection.
const (
	containerOrigin  = "container:"
	connectionOrigin = "connection:"
)

// IsOrigin implements routing.Origin.
func (c *conn) IsOrigin(name string) bool {
	if id, ok := strings.CutPrefix(name, containerOrigin); ok {
		return id == c.open.ContainerID
	}
	id, ok := strings.CutPrefix(name, connectionOrigin)
	return ok && id == c.client.Info.ID
}

// sharedExpiry is the lifetime of a nondurable shared subscription that never gets a consumer. A subscription is left without one if a node
// fails between declaring the queue and consuming from it.
const sharedExpiry = 10 * time.Minute

// arguments returns the subscription's queue arguments. They set the queue type, because the virtual host's default could be "stream".
func (sub *subscription) arguments() map[string]any {
	arguments := sub.Arguments()
	arguments["x-queue-type"] = "classic"
	if sub.Shared && !sub.durable {
		arguments["x-expires"] = sharedExpiry.Milliseconds()
	}
	return arguments
}

// namedSubscription derives a durable or shared subscription from a link name. For a shared subscription, Qpid JMS appends "|" and a suffix
// to keep link names unique within the connection.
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
	hash := sha256.Sum256(fmt.Appendf(nil, "%t %s %s", durable, stabletext.Quote(scope), stabletext.Quote(name)))
	return &subscription{s: s, name: name, durable: durable, queue: fmt.Sprintf("%s%.64s-%x", jmstopic.QueuePrefix, readable, hash[:16])}
}

// resolveTopic resolves topic sources and null sources. A null source refers to an existing durable subscription.
func resolveTopic(ctx context.Context, p *sourcePlan) (bool, error) {
	s, source := p.link.s, p.link.attach.Source
	if source == nil {
		return true, resumeSubscription(ctx, s, p)
	}
	if source.Dynamic || !isTopic(source.Capabilities) {
		if p.noLocal {
			return false, linkErrorf(wire10.NotImplemented, "the no-local filter needs a source with the capability 'topic'")
		}
		return false, s.c.checkPlainSource(source)
	}
	sub, err := s.newSubscription(p)
	if err != nil {
		return true, err
	}
	sub.configure(p)
	if err := p.checkReply(); err != nil {
		return true, err
	}
	p.setUp = func() (*topology.Queue, error) { return sub.declare(ctx, p.options) }
	sub.releaseWithLink(p)
	return true, nil
}

// checkReply fails if the response to a successful attach would exceed the client's frame size.
func (p *sourcePlan) checkReply() error {
	reply := p.link.reply
	offered := reply.OfferedCapabilities
	defer func() { reply.OfferedCapabilities = offered }()
	reply.OfferedCapabilities = slices.Concat(offered, filterCapabilities)
	if !p.options.Presettled {
		reply.SenderSettleMode = wire10.SenderUnsettled
	}
	return p.link.checkReplySize()
}

// newSubscription validates a topic source and returns the subscription that it describes. It does not declare the queue.
func (s *session) newSubscription(p *sourcePlan) (*subscription, error) {
	source := p.link.attach.Source
	topic, err := s.c.sourceTopic(source)
	if err != nil {
		return nil, err
	}
	durable, shared := source.Durable != 0, slices.Contains(source.Capabilities, capabilityShared)
	switch {
	case shared && p.noLocal:
		return nil, linkErrorf(wire10.NotImplemented, "a shared subscription cannot have the no-local filter")
	case durable && jmstopic.IsTemporary(topic):
		return nil, linkErrorf(wire10.NotAllowed, "a temporary topic cannot have a durable subscription")
	}
	sub := &subscription{s: s, name: p.link.attach.Name, queue: jmstopic.QueuePrefix + core.RandomName()}
	if durable || shared {
		sub = s.namedSubscription(p.link.attach.Name, durable, shared, shared && slices.Contains(source.Capabilities, capabilityGlobal))
	}
	sub.Terms = jmstopic.Terms{Topic: topic, Filters: p.options.Filters.Text(), Shared: shared}
	if p.noLocal && durable {
		sub.NoLocal = containerOrigin + s.c.open.ContainerID
	} else if p.noLocal {
		sub.NoLocal = connectionOrigin + s.c.client.Info.ID
	}
	return sub, nil
}

// resumeSubscription handles a null source by attaching the link to the durable subscription with the same name. To unsubscribe, Qpid JMS
// attaches such a link and immediately closes it.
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
	sub.Terms = jmstopic.TermsOf(existing.Queue)
	if p.options.Filters, err = filter.ParseSet(sub.Filters); err != nil {
		return fmt.Errorf("read the filters of queue '%s': %w", sub.queue, err)
	}
	p.answer = &wire10.Source{
		Address: wire10.Some(sub.Topic), Durable: 1, DistributionMode: wire10.DistributionCopy, Capabilities: []wire10.Symbol{capabilityTopic},
	}
	sub.configure(p)
	sub.releaseWithLink(p)
	return p.applyOutcomes()
}

// releaseWithLink arranges for a durable subscription to be deleted when the client closes the link. A nondurable subscription has an
// auto-delete queue. It must not be deleted by name here, because another client may just have created a new queue with that name.
func (sub *subscription) releaseWithLink(p *sourcePlan) {
	p.release = func(ctx context.Context, closed bool) {
		switch refused := p.link.sender == nil; {
		case refused && sub.created:
			sub.discard(ctx) // the new queue would fill up without a consumer
		case sub.durable && closed:
			if err := sub.delete(ctx); err != nil {
				p.link.sendError(classify(err)) // report the error in the response to the client's detach
			}
		}
	}
}

// configure makes the subscription's queue the source of a link.
func (sub *subscription) configure(p *sourcePlan) {
	p.queue, p.subscription = sub.queue, true
	p.options.DiscardUnselected, p.options.Exclusive = true, !sub.Shared
	p.options.Bindings = core.BoundBy(jmstopic.Exchange, sub.Topic)
	if slices.Contains(p.link.attach.DesiredCapabilities, capabilitySharedSubscriptions) {
		p.link.reply.OfferedCapabilities = []wire10.Symbol{capabilitySharedSubscriptions}
	}
	p.answer.ExpiryPolicy = wire10.ExpiryLinkDetach
	if sub.durable {
		p.answer.ExpiryPolicy = wire10.ExpiryNever
	}
}

// find looks up the subscription's queue. If the queue does not exist, the result's Queue field is nil.
func (sub *subscription) find(ctx context.Context) (core.QueueInfo, error) {
	info, err := sub.s.core.DeclareQueue(ctx, core.QueueSpec{Name: sub.queue, Passive: true})
	if err != nil && core.Classify(err).Kind == core.NotFound {
		return core.QueueInfo{}, nil
	}
	return info, err
}

// declare creates or resumes the subscription. It always binds the queue, because an earlier attempt may have failed between declaring and
// binding.
func (sub *subscription) declare(ctx context.Context, options core.ConsumeOptions) (*topology.Queue, error) {
	sub.created = false
	client, named := sub.s.c.client, sub.durable || sub.Shared
	// Check read permission first, so that an unauthorized client cannot replace an existing subscription.
	if err := client.CheckQueueAccess(auth.Read, sub.queue); err != nil {
		return nil, err
	}
	if err := sub.s.core.CheckTopicSubscription(sub.queue, sub.Topic); err != nil {
		return nil, err
	}
	if named {
		if err := sub.deleteIfChanged(ctx, options); err != nil {
			return nil, err
		}
	}
	private := !named || jmstopic.IsTemporary(sub.Topic) // only this connection may consume from the queue
	info, err := sub.s.core.DeclareQueue(ctx, core.QueueSpec{
		Name: sub.queue, Durable: !private, Exclusive: private, AutoDelete: !sub.durable, Arguments: sub.arguments(), SkipCounts: true,
	})
	if err != nil {
		return nil, err
	}
	if jmstopic.TermsOf(info.Queue) != sub.Terms { // another client has just created the subscription with different settings
		return nil, sub.inUse()
	}
	sub.created = info.Created
	return info.Queue, sub.s.core.BindTopicSubscription(ctx, sub.queue, sub.Topic)
}

// deleteIfChanged deletes an existing subscription of the same name if its settings (see jmstopic.Terms) differ, as JMS requires.
func (sub *subscription) deleteIfChanged(ctx context.Context, options core.ConsumeOptions) error {
	existing, err := sub.find(ctx)
	if err != nil || existing.Queue == nil {
		return err
	}
	switch old := jmstopic.TermsOf(existing.Queue); {
	case old.Shared != sub.Shared:
		return linkErrorf(wire10.NotAllowed, "a shared and an unshared subscription cannot both have the name '%.255s'; unsubscribe first", sub.name)
	case old != sub.Terms:
		if err := sub.checkReplacement(ctx, existing.Queue, options); err != nil {
			return err
		}
		return sub.delete(ctx)
	case !sub.Shared && existing.Consumers > 0:
		return sub.inUse()
	}
	return nil
}

// checkReplacement validates a link that will replace a subscription's queue. It runs before the old queue is deleted, so that a refused
// link does not destroy the subscription. The old queue stands in for the new one, which will have the same name, type and policies.
func (sub *subscription) checkReplacement(ctx context.Context, old *topology.Queue, options core.ConsumeOptions) (err error) {
	c := sub.s.c
	c.limits.Definitions.View(func(t *topology.Topology) {
		err = t.CheckQueueReplacement(old, topology.Limits{Queues: c.server.cfg.MaxQueues})
	})
	if err != nil {
		return err
	}
	const replacementBytes = 64 << 10 // overestimate to allow for concurrent declarations
	definitions := c.limits.Memory.Account(budget.Definitions, old.VHost)
	defer definitions.Close()
	if err := definitions.CheckFit(replacementBytes); err != nil {
		return linkErrorf(wire10.ResourceLimitExceeded, "cannot replace the subscription: %v", err)
	}
	return sub.s.core.CheckConsume(ctx, sub.queue, options)
}

// delete deletes the subscription unless it has a consumer.
func (sub *subscription) delete(ctx context.Context) error {
	_, err := sub.s.core.DeleteQueue(ctx, sub.queue, true, false)
	if errors.Is(err, topology.ErrPreconditionFailed) { // the only precondition is if-unused, so the queue has a consumer
		return sub.inUse()
	}
	return err
}

// discard deletes the subscription and logs any error. Auto-delete is not enough, because it takes effect only after a queue has had a
// consumer.
func (sub *subscription) discard(ctx context.Context) {
	if ctx.Err() != nil {
		return // the closing connection cancels its own consumers and deletes its exclusive queues
	}
	// A failed precondition is expected: the queue must stay if it has another consumer, or is durable and has messages.
	if _, err := sub.s.core.DeleteQueue(ctx, sub.queue, true, sub.durable); err != nil && !errors.Is(err, topology.ErrPreconditionFailed) {
		sub.s.core.Logger().Warn("cannot delete the queue of a topic subscription", "queue", sub.queue, "error", err)
	}
}

func (sub *subscription) inUse() error {
	return linkErrorf(wire10.ResourceLocked, "subscription '%.255s' has an active consumer", sub.name)
}
