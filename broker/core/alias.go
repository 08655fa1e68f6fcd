package core

import (
	"context"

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
