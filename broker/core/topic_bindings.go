package core

import (
	"context"

	"github.com/warrenmq/warren/broker/internal/jmstopic"
	"github.com/warrenmq/warren/broker/topology"
)

// BindAlias is like Bind, but checks topic permissions against key instead of the binding's routing key. The two keys must be spellings of
// the same topic, such as "a.b" and "a/b". See Publication.AliasKeys.
func (s *Session) BindAlias(ctx context.Context, b topology.Binding, key string) error {
	if err := s.prepareAlias(ctx, &b, key); err != nil {
		return err
	}
	_, err := s.c.apply(ctx, topology.Bind{Binding: b, Connection: s.c.Info.ID})
	return err
}

// UnbindAlias undoes BindAlias.
func (s *Session) UnbindAlias(ctx context.Context, b topology.Binding, key string) error {
	if err := s.prepareAlias(ctx, &b, key); err != nil {
		return err
	}
	_, err := s.c.apply(ctx, topology.Unbind{Binding: b, Connection: s.c.Info.ID})
	return err
}

func (s *Session) prepareAlias(ctx context.Context, b *topology.Binding, key string) error {
	alias := b.RoutingKey
	b.RoutingKey = key
	err := s.prepareBinding(ctx, b)
	b.RoutingKey = alias
	return err
}

// checkTemporaryTopic refuses a binding that would pass for a JMS subscription to a temporary topic. Any other binding with that routing key
// is harmless, because routing gives it none of the topic's messages.
func checkTemporaryTopic(b *topology.Binding) error {
	if !jmstopic.SubscribesToTemporary(b) {
		return nil
	}
	return errorf(AccessRefused, "only its own connection can subscribe to temporary topic '%s', through JMS", b.RoutingKey)
}

// CheckTopicSubscription checks the permissions for BindTopicSubscription.
func (s *Session) CheckTopicSubscription(queue, topic string) error {
	return checkBindingAccess(s.c.identity, s.c.cfg.Definitions.View, new(s.topicBinding(queue, topic)))
}

// BindTopicSubscription binds the queue of a JMS subscription. Unlike Bind, it accepts a temporary topic. The front end must have checked that
// such a topic belongs to the connection.
func (s *Session) BindTopicSubscription(ctx context.Context, queue, topic string) error {
	if err := s.c.RequireLease(ctx); err != nil {
		return err
	}
	if err := s.CheckTopicSubscription(queue, topic); err != nil {
		return err
	}
	_, err := s.c.apply(ctx, topology.Bind{Binding: s.topicBinding(queue, topic), Connection: s.c.Info.ID})
	return err
}

func (s *Session) topicBinding(queue, topic string) topology.Binding {
	return topology.Binding{VHost: s.vhost(), Source: jmstopic.Exchange, Destination: queue, RoutingKey: topic}
}
