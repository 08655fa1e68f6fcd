package stomp

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/protocol/stomp/frame"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/typed"
	"github.com/warrenmq/warren/internal/xmaps"
)

const (
	// maxSubscriptions limits the number of subscriptions per connection. Temp queues count toward the limit. An ended subscription also
	// counts until all its messages are acknowledged.
	maxSubscriptions = 1 << 16
	// maxIDSize bounds the id of a subscription.
	maxIDSize = 1024
)

// subscriptionName is a subscription's consumer tag: "T_<id>", or "Q_<destination>" if the subscription has no ID.
type subscriptionName string

func idName(id string) subscriptionName { return subscriptionName("T_" + id) }

func (n subscriptionName) id() (id string, ok bool) { return strings.CutPrefix(string(n), "T_") }

// describe returns the name as RabbitMQ's errors show it.
func (n subscriptionName) describe() string {
	if id, ok := n.id(); ok {
		return "id='" + id + "'"
	}
	return "destination='" + string(n[2:]) + "'"
}

// parseSubscriptionName returns the name in a SUBSCRIBE or UNSUBSCRIBE, or "" if it has none.
func parseSubscriptionName(f *frame.Frame) (subscriptionName, error) {
	id, ok := f.Header("id")
	switch {
	case !ok && isDurable(f):
		return "", rejectf("Missing Header", "Header 'id' is required for durable subscriptions")
	case !ok:
		if destination, ok := f.Header("destination"); ok {
			return subscriptionName("Q_" + string(destination)), nil
		}
		return "", nil
	case len(id) > maxIDSize:
		return "", rejectf("Invalid id", "%s 'id' has %d bytes; the limit is %d.\n", f.Command, len(id), maxIDSize)
	case strings.HasPrefix(string(id), tempQueuePrefix):
		return "", rejectf("Invalid id", "%s 'id' may not start with %s\n", f.Command, tempQueuePrefix)
	}
	return idName(string(id)), nil
}

// active returns the active subscription with the given name, or nil.
func (c *conn) active(name subscriptionName) *subscription {
	if list := c.subscriptions[name]; len(list) > 0 && !list[len(list)-1].ended {
		return list[len(list)-1]
	}
	return nil
}

func (c *conn) checkSubscriptionCount() error {
	if c.subscriptionCount >= maxSubscriptions {
		return errorf("Too many subscriptions", "A connection can have at most %d subscriptions and temp queues.\n", maxSubscriptions)
	}
	return nil
}

func (c *conn) subscribe(ctx context.Context, f *frame.Frame) error {
	c.warnOfMistypedHeaders(f)
	c.warnOfInvalidPersistent(f)
	name, err := parseSubscriptionName(f)
	if err != nil {
		return err
	}
	d, err := c.destination(f)
	if err != nil {
		return err
	}
	if c.active(name) != nil {
		return errorf("Duplicated subscription identifier", "A subscription identified by '%s' already exists.", name)
	}
	if err := c.checkSubscriptionCount(); err != nil {
		return err
	}
	s := &subscription{c: c, name: name, destination: d}
	options, err := c.consumeOptions(f, s)
	if err != nil {
		return err
	}
	if d.ownsQueue() {
		c.warnOfIneffectiveDurable(f, d)
		err = c.consumeOwnQueue(ctx, f, s, options)
	} else {
		err = c.consumeNamedQueue(ctx, f, s, options)
	}
	if err != nil {
		return err
	}
	c.sendReceipt(f)
	s.consumer.Start()
	return nil
}

// consumeOptions applies the consumer headers of a SUBSCRIBE.
func (c *conn) consumeOptions(f *frame.Frame, s *subscription) (core.ConsumeOptions, error) {
	o := core.ConsumeOptions{Arguments: consumerArguments(f)}
	ack, ok := f.Header("ack")
	switch mode, _ := typed.Name(ack); { // cannot fail for bytes
	case !ok || mode == "auto":
		o.NoAck = true
	case mode == "client":
		s.cumulative = true
	case mode != "client-individual":
		return o, rejectf("Invalid header", "'ack' must be auto, client or client-individual, not '%.64s'.\n", ack)
	}
	if value, ok := f.Header("prefetch-count"); ok {
		n, err := parseUint("prefetch-count", value, 16)
		if err != nil {
			return o, err
		}
		c.prefetch.Store(int32(n))
	}
	o.Prefetch = int(c.prefetch.Load())
	return o, nil
}

func (c *conn) consumeNamedQueue(ctx context.Context, f *frame.Frame, s *subscription, o core.ConsumeOptions) error {
	d := s.destination
	if d.kind != kindQueue || d.key == topology.ReplyTo { // direct reply-to has no queue to declare
		return c.consume(ctx, s, d.key, o)
	}
	if _, declared := c.declared[d.key]; declared {
		err := c.consume(ctx, s, d.key, o)
		if err == nil || core.Classify(err).Kind != core.NotFound {
			return err
		}
	}
	err := c.join(ctx, s, o, func() (*topology.Queue, error) {
		q, err := c.declare(ctx, f, d.kind, d.key)
		return q.Queue, err
	})
	if err == nil {
		c.rememberDeclared(d.key)
	}
	return err
}

// rememberDeclared records a declared queue, so that declareOnce does not declare it again with another frame's options.
func (c *conn) rememberDeclared(name string) {
	if c.declared == nil || len(c.declared) == maxDeclared {
		c.declared = make(map[string]struct{})
	}
	c.declared[name] = struct{}{}
}

// ownQueueName returns the queue name for a topic or exchange subscription. The second result is false if the name is random.
func ownQueueName(f *frame.Frame, key string) (name string, chosen bool) {
	if name, _ := f.Header("x-queue-name"); len(name) > 0 {
		return string(name), true
	}
	if id, _ := f.Header("id"); isDurable(f) {
		return subscriptionQueueName(key, string(id)), true
	}
	return subscriptionQueueName(key, core.RandomName()), false
}

// consumeOwnQueue declares and binds the queue for a topic or exchange subscription, and then consumes from it. Bind checks the topic
// permission, so consuming before binding could deliver an existing queue's messages to an unauthorized client.
func (c *conn) consumeOwnQueue(ctx context.Context, f *frame.Frame, s *subscription, o core.ConsumeOptions) error {
	d := s.destination
	name, chosen := ownQueueName(f, d.key)
	if len(name) > maxNameSize {
		return errorf("Invalid header", "The value of 'x-queue-name' has %d bytes; the limit is %d.\n", len(name), maxNameSize)
	}
	s.randomQueue, o.Bindings = !chosen, core.BoundBy(d.exchange, d.key)
	// Unlike a JMS subscription, a durable one stores unselected messages while offline. Its next SUBSCRIBE may have another selector.
	named, _ := f.Header("x-queue-name")
	o.DiscardUnselected = len(named) == 0 // with x-queue-name, keep the messages that fail the selector, since another subscriber may want them
	var q core.QueueInfo
	err := c.join(ctx, s, o, func() (_ *topology.Queue, err error) {
		if q, err = c.declare(ctx, f, d.kind, name); err != nil {
			return nil, err
		}
		return q.Queue, c.session.Bind(ctx, topology.Binding{Source: d.exchange, Destination: q.Name, RoutingKey: d.key})
	})
	if err != nil && q.Created { // delete the new queue, because auto-delete applies only after a queue has had a consumer
		ifUnused, ifEmpty := true, chosen // if the client chose the name, the queue may already hold another client's messages
		if _, failed := c.session.DeleteQueue(context.WithoutCancel(ctx), q.Name, ifUnused, ifEmpty); failed != nil {
			c.client.Logger().Warn("cannot delete the queue of a failed STOMP subscription", "queue", q.Name, "error", failed)
		}
	}
	return err
}

// consume creates a consumer for s. The consumer delivers no messages until it is started.
func (c *conn) consume(ctx context.Context, s *subscription, queue string, o core.ConsumeOptions) (err error) {
	o.Tag = string(s.name)
	if s.consumer, err = c.session.Consume(ctx, queue, o, s); err == nil {
		c.register(s)
	}
	return err
}

// join is like consume, for a queue that setUp declares. See core.Session.Join.
func (c *conn) join(ctx context.Context, s *subscription, o core.ConsumeOptions, setUp func() (*topology.Queue, error)) (err error) {
	o.Tag = string(s.name)
	if s.consumer, err = c.session.Join(ctx, setUp, o, s); err == nil {
		c.register(s)
	}
	return err
}

func (c *conn) register(s *subscription) {
	xmaps.Put(&c.subscriptions, s.name, append(c.subscriptions[s.name], s))
	c.subscriptionCount++
}

func (c *conn) unsubscribe(ctx context.Context, f *frame.Frame) error {
	name, err := parseSubscriptionName(f)
	if err != nil {
		return err
	}
	if name == "" {
		return rejectf("Missing destination or id", "UNSUBSCRIBE must include a 'destination' or 'id' header")
	}
	s := c.active(name)
	if s == nil {
		return rejectf("No subscription found", "UNSUBSCRIBE must refer to an existing subscription.\nSubscription to %q not found.\n", name.describe())
	}
	s.ended = true
	s.consumer.Cancel(ctx)
	s.closeIfDone()
	if s.destination.kind == kindTopic && isDurable(f) {
		_, err = c.session.DeleteQueue(ctx, s.consumer.Queue.Name, false, false)
	}
	return err
}

// subscription is the state of one SUBSCRIBE frame or one temp queue consumer. After UNSUBSCRIBE, the state is kept until all delivered
// messages are acknowledged. It implements core.Sink.
type subscription struct {
	c           *conn
	name        subscriptionName
	destination destination
	cumulative  bool // set for ack:client, where an ACK also covers earlier messages
	randomQueue bool // the queue has a random name, so no client can subscribe to it again
	consumer    *core.Consumer

	// Used only by the connection's goroutine.
	ended, closed bool
}

// Deliver queues messages for the client. The writer rejects messages only if the connection is closing. Rejected messages are requeued if
// they require an acknowledgement.
func (s *subscription) Deliver(ds []core.Delivery) {
	for i := range ds {
		s.c.writer.Send(output{delivery: ds[i]}, 0)
	}
}

// Cancelled ends the connection, because STOMP can report a cancellation only with ERROR.
func (s *subscription) Cancelled(_ *core.Consumer, reason error) {
	var e *protocolError
	if errors.Is(reason, auth.ErrRefused) || errors.Is(reason, core.ErrAckTimeout) || errors.Is(reason, leader.ErrFilterWithGroups) {
		e = toProtocolError(reason)
	} else {
		e = errorf("Server cancelled subscription", "The server has canceled a subscription.\nNo more messages will be delivered for %q.\n", s.name.describe())
		e.cause, e.blameless = reason, true
	}
	e.subscription = []byte(s.name[len("T_"):])
	s.c.abort(e)
}

// closeIfDone forgets an ended subscription once all its messages are settled.
func (s *subscription) closeIfDone() {
	c := s.c
	if !s.ended || s.closed || s.consumer.Unacked() > 0 {
		return
	}
	s.closed = true
	s.consumer.Close(leader.Interrupt)
	c.subscriptionCount--
	list := slices.DeleteFunc(c.subscriptions[s.name], func(other *subscription) bool { return other == s })
	c.subscriptions[s.name] = list
	if len(list) == 0 {
		delete(c.subscriptions, s.name)
	}
}
