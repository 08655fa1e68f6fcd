package amqp10

import (
	"context"
	"slices"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire10"
)

// The capabilities that select the type of a dynamic node.
const (
	capabilityTemporaryQueue wire10.Symbol = "temporary-queue"
	capabilityVolatileQueue  wire10.Symbol = "rabbitmq:volatile-queue"
)

var dynamicNodeProperties = wire10.Map{
	{Key: wire10.Symbol("lifetime-policy"), Value: wire10.Described{Descriptor: wire10.Symbol("amqp:delete-on-close:list"), Value: wire10.List{}}},
	{Key: wire10.Symbol("supported-dist-modes"), Value: []wire10.Symbol{wire10.DistributionMove}},
}

// dynamicPrefix returns the name prefix of a link's dynamic queue. As the standard recommends, it includes the container ID and the link
// name, unless they are long. The name should stay short, because a client may repeat it in the reply-to field of every request.
func dynamicPrefix(l *link) string {
	if container := l.s.c.open.ContainerID; len(container)+len(l.name) < 150 {
		return "amq.dyn-" + container + "-" + l.name
	}
	return "amq.dyn.gen"
}

// resolveDynamic creates a temporary queue or a direct reply-to address for a dynamic source.
func resolveDynamic(ctx context.Context, p *sourcePlan) (bool, error) {
	source := p.link.attach.Source
	if source == nil || !source.Dynamic {
		return false, nil
	}
	capability := capabilityTemporaryQueue
	switch {
	case source.Address.Set:
		return false, linkErrorf(wire10.NotImplemented, "a dynamic source cannot have an address")
	case slices.Contains(source.Capabilities, capabilityVolatileQueue):
		if !p.options.Presettled || source.Durable != 0 || source.ExpiryPolicy != wire10.ExpiryLinkDetach || source.Timeout != 0 {
			return false, linkErrorf(wire10.NotImplemented,
				"direct reply-to needs sender settle mode settled, expiry policy link-detach, no durability and no timeout")
		}
		capability, p.queue = capabilityVolatileQueue, topology.ReplyTo
		p.options.NoAck, p.options.ExplicitCredit = true, false
	case slices.Contains(source.Capabilities, capabilityTemporaryQueue):
		if err := p.declareTemporary(ctx, dynamicPrefix(p.link)); err != nil {
			return false, err
		}
	default:
		return false, linkErrorf(wire10.NotImplemented, "a dynamic source needs capability '%s' or '%s'", capabilityTemporaryQueue, capabilityVolatileQueue)
	}
	a := p.answer // the address is set later, once the queue's name is known
	a.Durable, a.ExpiryPolicy, a.Timeout, a.DistributionMode = 0, wire10.ExpiryLinkDetach, 0, wire10.DistributionMove
	a.DynamicNodeProperties, a.Capabilities = dynamicNodeProperties, []wire10.Symbol{capability}
	return true, nil
}

// dynamicTarget is a publishing link with a temporary queue of its own.
type dynamicTarget struct {
	*publisher
	deleteQueue func(context.Context)
}

// openDynamicTarget creates a temporary queue for a dynamic target.
func openDynamicTarget(ctx context.Context, l *link) (receiver, error) {
	target, session := l.attach.Target, l.s.core
	if target == nil || !target.Dynamic {
		return nil, nil
	}
	if target.Address.Set || !slices.Contains(target.Capabilities, capabilityTemporaryQueue) {
		return nil, linkErrorf(wire10.NotImplemented, "a dynamic target needs capability '%s' and no address", capabilityTemporaryQueue)
	}
	if err := l.s.c.client.CheckExchangeAccess(auth.Write, ""); err != nil {
		return nil, err
	}
	q, err := session.DeclareTemporaryQueue(ctx, dynamicPrefix(l))
	if err != nil {
		return nil, err
	}
	l.reply.Target = &wire10.Target{
		Address: wire10.Some(queueAddress(q.Name)), ExpiryPolicy: wire10.ExpiryLinkDetach, Dynamic: true,
		DynamicNodeProperties: dynamicNodeProperties, Capabilities: []wire10.Symbol{capabilityTemporaryQueue},
	}
	return &dynamicTarget{
		publisher:   newPublisher(l, address{kind: addressQueue, queue: q.Name, hasKey: true}),
		deleteQueue: func(ctx context.Context) { session.DeleteTemporaryQueue(ctx, q) },
	}, nil
}

func (t *dynamicTarget) close(ctx context.Context, why ending) {
	t.publisher.close(ctx, why)
	t.deleteQueue(ctx)
}
