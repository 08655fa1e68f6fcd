package xmpp

import (
	"context"
	"slices"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/protocol/xmpp/stanza"
	"github.com/warrenmq/warren/broker/topology"
)

// A user's subscriptions are stored as bindings to one durable queue. The queue's name is the user's bare JID.

const (
	// markerArgument marks a queue as belonging to the gateway. Its value is the gateway's domain. The queue name alone is not enough,
	// because another client could declare an unrelated queue with that name.
	markerArgument = "x-xmpp-gateway"
	// approvedArgument marks a binding that was created when the user approved the exchange's presence subscription.
	approvedArgument = "x-xmpp-approved"
	// maxBindings limits the subscriptions of one user.
	maxBindings = 256
)

func (c *conn) view(read func(*topology.Topology)) { c.host.Broker.Config().Definitions.View(read) }

func (c *conn) isSubscription(q *topology.Queue) bool {
	return q != nil && q.Arguments[markerArgument] == c.cfg.Domain && !q.Exclusive && !q.Stream()
}

// subscriberOf returns the user who owns the subscription queue q. It returns false if there is none or the user is not allow-listed.
func (c *conn) subscriberOf(q *topology.Queue) (user stanza.JID, ok bool) {
	if !c.isSubscription(q) {
		return user, false
	}
	user, err := stanza.ParseJID(q.Name)
	return user, err == nil && user.Bare().String() == q.Name && c.checkSender(user) == nil
}

// subscriptionQueue returns the user's queue, or nil.
func (c *conn) subscriptionQueue(user stanza.JID) (q *topology.Queue) {
	c.view(func(t *topology.Topology) { q = t.LiveQueue(c.cfg.VHost, user.String()) })
	if !c.isSubscription(q) {
		return nil
	}
	return q
}

// allBindings returns the bindings of the user's queue.
func (c *conn) allBindings(user stanza.JID) (list []*topology.Binding) {
	c.view(func(t *topology.Topology) {
		if name := user.String(); c.isSubscription(t.LiveQueue(c.cfg.VHost, name)) {
			list = slices.Clone(t.BindingsTo(c.cfg.VHost, name, false))
		}
	})
	return slices.DeleteFunc(list, func(b *topology.Binding) bool { return b.Source == "" })
}

// bindings returns the user's subscriptions to an exchange.
func (c *conn) bindings(user stanza.JID, exchange string) []*topology.Binding {
	return slices.DeleteFunc(c.allBindings(user), func(b *topology.Binding) bool { return b.Source != exchange })
}

// findSubscribers finds the users who have a subscription queue, and schedules a presence probe for each of them.
func (c *conn) findSubscribers(ctx context.Context) error {
	if err := c.client.RequireLease(ctx); err != nil {
		return err
	}
	var queues []*topology.Queue
	c.view(func(t *topology.Topology) { queues = t.Queues(c.cfg.VHost) })
	for _, q := range queues {
		if user, ok := c.subscriberOf(q); ok {
			c.unprobed = append(c.unprobed, user)
		}
	}
	return nil
}

func errForeignQueue(user stanza.JID) error {
	return errorf("cancel", "conflict", "queue '%s' exists and does not belong to this gateway; an operator must delete it first", user)
}

// checkSubscription checks that the user may subscribe. It runs before the queue is declared, so that a refusal leaves no queue behind.
func (c *conn) checkSubscription(ctx context.Context, user stanza.JID, exchange, key string) error {
	name := user.String()
	if len(name) > maxNameBytes {
		return errorf("cancel", "not-acceptable", "the address has %d bytes, and a queue name can have at most %d", len(name), maxNameBytes)
	}
	if exchange == "" {
		return errorf("cancel", "item-not-found", "subscribe to an exchange, such as amq.fanout@%s", c.cfg.Domain)
	}
	if err := c.session.CheckExchange(ctx, exchange); err != nil {
		return err
	}
	if err := core.CheckBinding(c.client.Identity(), c.view,
		&topology.Binding{VHost: c.cfg.VHost, Source: exchange, Destination: name, RoutingKey: key}); err != nil {
		return err
	}
	if err := c.client.CheckQueueAccess(auth.Read, name); err != nil {
		return err
	}
	var q *topology.Queue
	c.view(func(t *topology.Topology) { q = t.LiveQueue(c.cfg.VHost, name) })
	if q == nil {
		return c.client.CheckQueueAccess(auth.Configure, name)
	}
	if !c.isSubscription(q) {
		return errForeignQueue(user)
	}
	if len(c.allBindings(user)) >= maxBindings && !slices.ContainsFunc(c.bindings(user, exchange), func(b *topology.Binding) bool { return b.RoutingKey == key }) {
		return errorf("cancel", "policy-violation", "%s has %d subscriptions, which is the limit", user, maxBindings)
	}
	return nil
}

// bind subscribes a user to an exchange.
func (c *conn) bind(ctx context.Context, user stanza.JID, exchange, key string, arguments topology.Arguments) error {
	if err := c.checkSubscription(ctx, user, exchange, key); err != nil {
		return err
	}
	if c.subscriptionQueue(user) == nil {
		info, err := c.session.DeclareQueue(ctx, core.QueueSpec{
			Name: user.String(), Durable: true, SkipCounts: true, Arguments: map[string]any{markerArgument: c.cfg.Domain, "x-queue-type": "classic"},
		})
		if err != nil {
			return err
		}
		if !c.isSubscription(info.Queue) { // another client has just declared an unrelated queue with this name
			return errForeignQueue(user)
		}
	}
	return c.session.Bind(ctx, topology.Binding{Source: exchange, Destination: user.String(), RoutingKey: key, Arguments: arguments})
}

// unbind removes the user's bindings on an exchange if their routing keys match. It returns the number of bindings removed.
func (c *conn) unbind(ctx context.Context, user stanza.JID, exchange string, matches func(key string) bool) (removed int, err error) {
	if err := c.client.RequireLease(ctx); err != nil {
		return 0, err
	}
	for _, b := range c.bindings(user, exchange) {
		if !matches(b.RoutingKey) {
			continue
		}
		if err := c.session.Unbind(ctx, topology.Binding{Source: exchange, Destination: b.Destination,
			RoutingKey: b.RoutingKey, Arguments: b.Arguments}); err != nil {
			return removed, err
		}
		removed++
	}
	if removed > 0 && len(c.bindings(user, exchange)) == 0 {
		c.endSubscription(ctx, user, exchange)
	}
	return removed, c.deleteIfUnbound(ctx, user)
}

// endSubscription ends the presence subscriptions between a user and an exchange, in both directions.
func (c *conn) endSubscription(ctx context.Context, user stanza.JID, exchange string) {
	for _, kind := range []string{"unavailable", "unsubscribed", "unsubscribe"} {
		c.sendPresence(kind, exchange, user)
	}
	c.setUnavailable(ctx, user, exchange)
}

func (c *conn) deleteIfUnbound(ctx context.Context, user stanza.JID) error {
	if c.subscriptionQueue(user) == nil || len(c.allBindings(user)) > 0 {
		return nil
	}
	_, err := c.session.DeleteQueue(ctx, user.String(), false, false)
	return err
}

// subscription is a binding of a subscriber's queue.
type subscription struct {
	user stanza.JID
	key  string
}

// subscriptionsOf returns the subscriptions to an exchange.
func (c *conn) subscriptionsOf(exchange string) (list []subscription) {
	c.view(func(t *topology.Topology) {
		for _, b := range t.BindingsFrom(c.cfg.VHost, exchange) {
			if user, ok := c.subscriberOf(t.Queue(c.cfg.VHost, b.Destination)); ok && !b.ToExchange {
				list = append(list, subscription{user, b.RoutingKey})
			}
		}
	})
	return list
}
