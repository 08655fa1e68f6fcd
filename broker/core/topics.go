package core

import (
	"context"

	"github.com/warrenmq/warren/broker/internal/jmstopic"
	"github.com/warrenmq/warren/broker/topology"
)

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
