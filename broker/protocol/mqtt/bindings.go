package mqtt

import (
	"cmp"
	"context"
	"slices"

	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/topicfilter"
	"github.com/warrenmq/warren/broker/topology"
)

// A subscription is stored as a binding to the session's queue. Its options are stored in a binding argument, in RabbitMQ's format.
const (
	optionsArgument = "x-mqtt-subscription-opts"
	// filterArgument stores the topic filter if it contains "*". Such a filter cannot be reconstructed from the binding key.
	filterArgument = "x-mqtt-filter"

	retainHandlingShift = 4
)

// binding returns the binding of a subscription to a queue.
func (c *conn) binding(s *subscription, queueName string) topology.Binding {
	converter := c.server.converter
	b := topology.Binding{VHost: c.key.VHost, Source: converter.Exchange, Destination: queueName, RoutingKey: converter.BindingKey(s.filter)}
	if s.share != "" { // all members of a shared subscription use one binding, so it carries no options
		return b
	}
	options := map[string]any{
		"qos": s.options.QoS(), "no-local": s.options.Has(packet.NoLocal),
		"retain-as-published": s.options.Has(packet.RetainAsPublished), "retain-handling": uint8(s.options >> retainHandlingShift),
	}
	if s.id != 0 {
		options["id"] = int64(s.id)
	}
	b.Arguments = topology.Arguments{optionsArgument: options}
	if converter.Filter(b.RoutingKey) != s.filter {
		b.Arguments[filterArgument] = s.filter
	}
	return b
}

// storedSubscriptions reads the subscriptions from a queue's bindings. Bindings without options get the given QoS. RabbitMQ creates such
// bindings for MQTT 3. If a filter has several bindings, the newest wins.
func (c *conn) storedSubscriptions(queueName string, qos uint8) map[string]*subscription {
	var bindings []*topology.Binding
	c.server.node.Definitions.View(func(t *topology.Topology) { bindings = t.BindingsTo(c.key.VHost, queueName, false) })
	slices.SortFunc(bindings, func(a, b *topology.Binding) int { return cmp.Compare(a.Serial, b.Serial) })
	subs := make(map[string]*subscription)
	for _, b := range bindings {
		filter, ok := b.Arguments[filterArgument].(string)
		if !ok {
			filter = c.server.converter.Filter(b.RoutingKey)
		}
		if b.Source != c.server.cfg.Exchange || topicfilter.ValidateFilter(filter) != nil {
			continue // not a subscription: an operator added this binding
		}
		s := &subscription{filter: filter, options: packet.Options(qos), queued: true}
		if options, ok := b.Arguments[optionsArgument].(map[string]any); ok {
			s.options, s.id = parseOptions(options)
		}
		if older := subs[filter]; older != nil {
			s.bindings = older.bindings
		}
		s.bindings, subs[filter] = append(s.bindings, *b), s
	}
	return subs
}

func parseOptions(table map[string]any) (o packet.Options, id uint32) {
	number := func(name string, limit int64) int64 {
		n, _ := topology.Integer(table[name])
		return min(max(n, 0), limit)
	}
	o = packet.Options(number("qos", 2) | number("retain-handling", 2)<<retainHandlingShift)
	if table["no-local"] == true {
		o |= packet.NoLocal
	}
	if table["retain-as-published"] == true {
		o |= packet.RetainAsPublished
	}
	const maxSubscriptionID = 1<<28 - 1
	return o, uint32(number("id", maxSubscriptionID))
}

// bind creates a subscription's binding to the given queue. Topic permissions are checked against RabbitMQ's form of the binding key.
func (c *conn) bind(ctx context.Context, s *subscription, queueName string) (topology.Binding, error) {
	b := c.binding(s, queueName)
	return b, c.core.BindAlias(ctx, b, c.server.converter.RoutingKey(s.filter))
}

// unbind removes the bindings of s. If replacement is not nil, bindings shared with it are kept.
func (c *conn) unbind(ctx context.Context, s, replacement *subscription) error {
	for _, b := range s.bindings {
		same := func(other topology.Binding) bool { return other.Identity() == b.Identity() }
		if replacement != nil && slices.ContainsFunc(replacement.bindings, same) {
			continue
		}
		if err := c.core.UnbindAlias(ctx, b, c.server.converter.RoutingKey(s.filter)); err != nil {
			return err
		}
	}
	return nil
}

// mergeQoS0Queue handles a QoS 0 queue imported from RabbitMQ. It moves the subscriptions to the session queue and deletes the imported
// queue.
func (c *conn) mergeQoS0Queue(ctx context.Context, imported *topology.Queue) error {
	name := mqttstate.QueueName(c.key.ClientID)
	if err := c.declareQueue(ctx, name, true); err != nil {
		return err
	}
	existing := c.storedSubscriptions(name, 1)
	for filter, s := range c.storedSubscriptions(imported.Name, 0) {
		if existing[filter] != nil {
			continue
		}
		if _, err := c.bind(ctx, s, name); err != nil {
			return err
		}
	}
	return c.server.deleteQueue(ctx, imported)
}
