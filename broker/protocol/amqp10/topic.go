package amqp10

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/format10"
	"github.com/warrenmq/warren/broker/internal/jmstopic"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/internal/xmaps"
)

// The capabilities that JMS clients use to declare a terminus's destination type.
const (
	capabilityQueue          wire10.Symbol = "queue"
	capabilityTopic          wire10.Symbol = "topic"
	capabilityTemporaryTopic wire10.Symbol = "temporary-topic"
)

func isTopic(capabilities []wire10.Symbol) bool {
	return slices.Contains(capabilities, capabilityTopic) || slices.Contains(capabilities, capabilityTemporaryTopic)
}

// scopeJMSRefusal makes a JMS client's permission error end only the link instead of the session. If the session ended, Qpid JMS would
// leave the attach pending and the application would wait forever.
func (l *link) scopeJMSRefusal(err error) error {
	if err == nil || !errors.Is(err, auth.ErrRefused) || !isJMSAttach(l.attach) {
		return err
	}
	f := *classify(err)
	if f.scope == sessionScope {
		f.scope = linkScope
	}
	return &f
}

// isJMSAttach reports whether an attach frame comes from a JMS client. RabbitMQ's own clients also use the temporary-queue capability, so
// for temporary queues only the link name identifies Qpid JMS.
func isJMSAttach(a *wire10.Attach) bool {
	var capabilities []wire10.Symbol
	switch {
	case strings.HasPrefix(a.Name, "qpid-jms:"), a.Role == wire10.Receiver && a.Source == nil:
		return true
	case a.Role == wire10.Receiver:
		capabilities = a.Source.Capabilities
	case a.Target != nil:
		capabilities = a.Target.Capabilities
	}
	return isTopic(capabilities) || slices.Contains(capabilities, capabilityQueue)
}

// topicAddress parses a topic's address, which is either a topic name or an exchange address.
func (c *conn) topicAddress(text string) (a address, err error) {
	a = address{kind: addressExchange, exchange: jmstopic.Exchange, key: text, hasKey: true}
	if strings.HasPrefix(text, "/") {
		a, err = c.parseAddress(text)
	}
	a.topic = true
	if err == nil && (text == "" || a.kind != addressExchange || !a.fits()) {
		err = linkErrorf(wire10.InvalidField, "'%.255s' is not a topic; use a name of 1 to %d bytes", text, maxNameBytes)
	}
	return a, err
}

// sourceTopic returns the binding key for a source that is a topic.
func (c *conn) sourceTopic(source *wire10.Source) (string, error) {
	a, err := c.topicAddress(source.Address.Value)
	switch {
	case err != nil:
		return "", err
	case a.exchange != jmstopic.Exchange || !a.hasKey:
		return "", linkErrorf(wire10.InvalidField, "a topic subscription needs a topic's name, or a routing key of the exchange %s", jmstopic.Exchange)
	case (jmstopic.IsTemporary(a.key) || slices.Contains(source.Capabilities, capabilityTemporaryTopic)) && !c.temporaryTopics[a.key]:
		return "", linkErrorf(wire10.NotFound, "this connection has no temporary topic '%s'", a.key)
	}
	return a.key, nil
}

// checkPlainSource refuses a source that reaches a temporary topic through a plain exchange address. The link would get no messages,
// because a temporary topic delivers only to its own JMS subscriptions.
func (c *conn) checkPlainSource(source *wire10.Source) error {
	if a, ok := parseAddressV1(source.Address.Value); ok && a.exchange == jmstopic.Exchange && jmstopic.IsTemporary(a.key) {
		return linkErrorf(wire10.NotFound, "only its own connection can subscribe to temporary topic '%s', with the capability '%s'", a.key, capabilityTemporaryTopic)
	}
	return nil
}

// temporaryTopic is the endpoint of a link that created a temporary topic.
type temporaryTopic struct {
	*publisher
	marker *topology.Queue
}

// markerName returns the name of the empty exclusive queue that shows all nodes that a temporary topic exists. The name has the prefix of a
// subscription, so that it needs no other permission than subscribing does.
func markerName(topic string) string { return jmstopic.QueuePrefix + topic }

// isDeletedTopic reports whether a publication's topic is a temporary topic that no longer exists. Below level 4, a topic may have been
// created by a node that declares no marker.
func (c *conn) isDeletedTopic(pub *core.Publication) (deleted bool) {
	m := &pub.Message
	if m.Exchange != jmstopic.Exchange || !jmstopic.IsTemporary(m.RoutingKey) || pub.Unselected > 0 {
		return false
	}
	c.limits.Definitions.View(func(t *topology.Topology) {
		deleted = t.Level() >= level.Fourth && t.LiveQueue(c.client.Info.VHost, markerName(m.RoutingKey)) == nil
	})
	return deleted
}

// openTopicTarget opens a link for publishing to a topic or for creating a temporary topic.
func openTopicTarget(ctx context.Context, l *link) (receiver, error) {
	c, target := l.s.c, l.attach.Target
	if target == nil || !isTopic(target.Capabilities) || (!target.Dynamic && !target.Address.Set) {
		return nil, nil
	}
	name := target.Address.Value
	if target.Dynamic {
		if target.Address.Set || !slices.Contains(target.Capabilities, capabilityTemporaryTopic) {
			return nil, linkErrorf(wire10.NotImplemented, "a dynamic topic needs capability '%s' and no address", capabilityTemporaryTopic)
		}
		name = jmstopic.TemporaryPrefix + core.RandomName()
	}
	to, err := c.topicAddress(name)
	if err == nil {
		err = c.client.CheckDestination(ctx, to.exchange)
	}
	if err != nil {
		return nil, err
	}
	if !target.Dynamic {
		return newPublisher(l, to), nil
	}
	marker, err := l.s.core.DeclareQueue(ctx, core.QueueSpec{
		Name: markerName(name), Exclusive: true, SkipCounts: true, Arguments: map[string]any{"x-queue-type": "classic", "x-max-length": int64(0)},
	})
	if err != nil {
		return nil, err
	}
	xmaps.Put(&c.temporaryTopics, name, true)
	l.reply.Target = &wire10.Target{
		Address: wire10.Some(name), ExpiryPolicy: wire10.ExpiryLinkDetach, Dynamic: true, Capabilities: []wire10.Symbol{capabilityTemporaryTopic},
	}
	return temporaryTopic{newPublisher(l, to), marker.Queue}, nil
}

func (t temporaryTopic) close(ctx context.Context, why ending) {
	t.publisher.close(ctx, why)
	delete(t.link.s.c.temporaryTopics, t.to.key)
	t.link.s.core.DeleteTemporaryQueue(ctx, t.marker)
}

// jmsKind is the type of an anonymous JMS producer's destination.
type jmsKind uint8

const (
	notJMS jmsKind = iota
	jmsQueue
	jmsTopic
	jmsTemporaryQueue
)

// jmsKindOf returns the type that a message's annotation gives to its "to" field.
func jmsKindOf(m *queue.Message) jmsKind {
	annotation, _ := wire10.Raw(format10.SectionsOf(m, new([]byte)).Annotations).Lookup("x-opt-jms-dest")
	kinds := [...]jmsKind{jmsQueue, jmsTopic, jmsTemporaryQueue, jmsTopic} // the last one is a temporary topic
	if n, ok := annotation.Int(); ok && n >= 0 && int(n) < len(kinds) {
		return kinds[n]
	}
	return notJMS
}

// jmsDestination resolves the "to" field of a message from an anonymous JMS producer, in the same way as the address of a producer's link.
func (s *session) jmsDestination(ctx context.Context, kind jmsKind, to string) (address, error) {
	if a, ok := parseAddressV2(to); ok && a.kind == addressQueue {
		return a, nil
	}
	if kind == jmsTopic {
		return s.c.topicAddress(to)
	}
	a, err := s.c.parseClientAddress(to, true)
	a.declare = a.declare && kind == jmsQueue
	if err == nil && a.declare {
		err = s.declareV1Queue(ctx, a, 0)
	}
	return a, err
}
