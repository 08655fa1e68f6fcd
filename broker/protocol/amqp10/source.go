package amqp10

import (
	"context"
	"slices"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/internal/broker/typed"
)

// sourcePlan describes the queue and the consumer options that the source in a client's attach frame resolves to.
type sourcePlan struct {
	link    *link
	answer  *wire10.Source      // source for the server's attach frame
	queue   string              // name of the queue to consume from
	options core.ConsumeOptions // Arguments is never nil
	// subscription is set if the queue belongs to a topic subscription. Distribution mode "copy" browses other queues, but not this one.
	subscription bool
	noLocal      bool // the source has the no-local filter
	// setUp, if not nil, declares and binds the queue. It may run several times; see core.Session.Join.
	setUp func() (*topology.Queue, error)
	// release, if not nil, undoes a resolver's setup after the consumer ends or fails to start. Its last argument is true if the client
	// sent a detach frame with the closed flag.
	release func(ctx context.Context, closed bool)
}

// sourceResolvers are tried in order. Each resolver either sets the plan's queue or returns false to defer to the next resolver. The
// client's source may be nil.
var sourceResolvers = []func(ctx context.Context, p *sourcePlan) (bool, error){
	resolveTopic,
	resolveDynamic,
	resolveAddress,
}

// resolve finds or declares the queue for the link's source. It validates the client's attach frame before declaring anything.
func (p *sourcePlan) resolve(ctx context.Context) error {
	if err := p.applyProperties(); err != nil {
		return err
	}
	if p.answer != nil {
		if err := p.applyOutcomes(); err != nil {
			return err
		}
		if mode := p.answer.DistributionMode; mode != "" && mode != wire10.DistributionMove && mode != wire10.DistributionCopy {
			return linkErrorf(wire10.NotImplemented, "distribution mode '%.64s' is not supported; use move or copy", mode)
		}
		if err := p.applyFilters(); err != nil {
			return err
		}
	}
	for _, resolve := range sourceResolvers {
		resolved, err := resolve(ctx, p)
		if err != nil {
			return err
		}
		if resolved {
			if p.answer.DistributionMode == wire10.DistributionCopy && !p.subscription {
				p.options.Arguments[core.BrowseArgument] = true
			}
			return nil
		}
	}
	return linkErrorf(wire10.InvalidField, "a receiving link needs a source with an address, such as /queues/NAME")
}

const propertyTimeoutAction = "warren:consumer-timeout-action"

// applyProperties turns the link's properties into consumer arguments.
func (p *sourcePlan) applyProperties() error {
	for _, property := range [...]struct{ key, argument string }{
		{"rabbitmq:priority", "x-priority"},
		{"rabbitmq:consumer-timeout", "x-consumer-timeout"},
	} {
		value, ok := p.link.attach.Properties.Get(property.key)
		if !ok {
			continue
		}
		if p.options.Arguments[property.argument], ok = integerValue(value); !ok {
			return linkErrorf(wire10.InvalidField, "link property '%s' must be an integer", property.key)
		}
	}
	action, _ := p.link.attach.Properties.Get(propertyTimeoutAction)
	if text, ok := typed.StringOrSymbol(action); ok {
		p.options.Arguments[policy.TimeoutActionArgument] = text
	} else if action != nil {
		return linkErrorf(wire10.InvalidField, "link property '%s' must be the string cancel or close", propertyTimeoutAction)
	}
	return nil
}

// argumentOrigins maps each consumer argument to the corresponding field of the attach frame.
var argumentOrigins = map[string]string{
	"x-stream-offset":            "filter '" + filterStreamOffset + "'",
	"x-stream-filter":            "filter '" + filterStreamValues + "'",
	"x-stream-match-unfiltered":  "filter '" + filterMatchUnfiltered + "'",
	"x-priority":                 "link property 'rabbitmq:priority'",
	"x-consumer-timeout":         "link property 'rabbitmq:consumer-timeout'",
	policy.TimeoutActionArgument: "link property '" + propertyTimeoutAction + "'",
	core.StreamConsumerName:      "filter '" + filterConsumerName + "'",
	core.BrowseArgument:          "distribution mode 'copy'",
	core.FilterArgument:          "filter",
}

// renameArgument rewrites a core error, replacing the consumer argument's name with the corresponding attach field.
func renameArgument(err error) error {
	if err == nil {
		return nil
	}
	f := *classify(err)
	origin := argumentOrigins[f.details.Argument]
	if origin == "" || f.details.Fault == "" {
		return err
	}
	f.reason = wire10.Errorf(f.reason.Condition, "invalid %s%s", origin, f.details.Fault)
	return &f
}

var supportedOutcomes = []wire10.Symbol{wire10.OutcomeAccepted, wire10.OutcomeRejected, wire10.OutcomeReleased, wire10.OutcomeModified}

// applyOutcomes validates the source's list of outcomes and its default outcome. It supplies defaults for omitted values.
func (p *sourcePlan) applyOutcomes() error {
	for _, outcome := range p.answer.Outcomes {
		if !slices.Contains(supportedOutcomes, outcome) {
			return linkErrorf(wire10.NotImplemented, "outcome '%.64s' is not supported", outcome)
		}
	}
	if len(p.answer.Outcomes) == 0 {
		p.answer.Outcomes = supportedOutcomes
	}
	switch outcome := p.answer.DefaultOutcome.(type) {
	case nil:
		p.answer.DefaultOutcome = wire10.Released{}
	case wire10.Modified:
		_, _, err := modifiedAnnotations(outcome.MessageAnnotations)
		return err
	case wire10.Declared:
		return linkErrorf(wire10.InvalidField, "the default outcome must be accepted, rejected, released or modified")
	}
	return nil
}

// resolveAddress resolves a source that names a queue, or an exchange and a binding key.
func resolveAddress(ctx context.Context, p *sourcePlan) (bool, error) {
	s, source := p.link.s, p.link.attach.Source
	if source == nil || !source.Address.Set {
		return false, nil
	}
	from, err := s.c.parseClientAddress(source.Address.Value, p.link.jms)
	switch {
	case err != nil:
		return false, err
	case from.kind == addressQueue && from.queue == topology.ReplyTo:
		return false, linkErrorf(wire10.InvalidField, "for direct reply-to, attach to a dynamic source with capability '%s'", capabilityVolatileQueue)
	case from.kind == addressQueue && from.queue != "":
		p.queue = from.queue
		if from.declare {
			err = s.declareV1Queue(ctx, from, source.Durable)
		}
		return true, err
	case from.kind == addressExchange && from.v1 && from.hasKey:
		if err := p.declareTemporary(ctx, "amq.gen"); err != nil {
			return false, err
		}
		p.subscription, p.options.DiscardUnselected = true, true
		p.options.Bindings = core.BoundBy(from.exchange, from.key)
		return true, s.core.Bind(ctx, topology.Binding{Source: from.exchange, Destination: p.queue, RoutingKey: from.key})
	}
	return false, linkErrorf(wire10.InvalidField, "'%.255s' is not a source address; use /queues/NAME", source.Address.Value)
}

// declareTemporary declares a private queue for the link. The queue is deleted when the link ends.
func (p *sourcePlan) declareTemporary(ctx context.Context, prefix string) error {
	session := p.link.s.core
	q, err := session.DeclareTemporaryQueue(ctx, prefix)
	if err != nil {
		return err
	}
	p.queue = q.Name
	p.release = func(ctx context.Context, _ bool) { session.DeleteTemporaryQueue(ctx, q) }
	return nil
}
