package core

import (
	"context"
	"fmt"

	"github.com/warrenmq/warren/broker/format10"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/routing"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/errcode"
)

// Publication is a message that a client is publishing. A front end should reuse one, because each new one costs a heap allocation.
type Publication struct {
	// Message must have Exchange, RoutingKey, Properties and Body set. Session.Route derives the priority and the TTL from the properties.
	// The strings must be immutable. The byte slices are only borrowed.
	Message queue.Message
	View    message.View // a view of Message
	// Reliable means that a confirm or a commit will tell the client the outcome. A reliable message is routed only while this node holds
	// the metadata lease.
	Reliable  bool
	Mandatory bool
	// FailOnAlarm makes Route fail with ResourceError instead of waiting for a resource alarm or a quota. It is for a connection that
	// carries the traffic of many clients, where a wait would stall all of them.
	FailOnAlarm bool
	// FailOnQuota makes Route return ErrQuota instead of waiting indefinitely for a quota. Route fails at once for a full storage quota,
	// and after a short wait for other quotas.
	FailOnQuota bool
	// Broadcast means that the message goes to a topic, for which it is normal to have no subscriber.
	Broadcast bool
	// Accepted means that the broker has accepted the message earlier, so its publisher cannot be told of a refusal. Route then ignores a
	// time header that it cannot read.
	Accepted bool
	// AliasKeys are other spellings of the routing key. The message is also routed by these keys, without extra permission checks.
	AliasKeys []string
	// Origin, if set, identifies the publisher to JMS subscriptions with the no-local filter.
	Origin routing.Origin
	// Waiter, if set, makes Route return ErrWouldWait if Route or Publish would otherwise block.
	Waiter *Waiter
	// Transactional tells the Waiter that the message will be added to a transaction, so that it reserves no memory for Publish.
	Transactional bool
	// Finished, if set, is called when the publish is committed or has failed, with or without a tag. It must not block. If
	// Publish itself returns an error, Finished may never be called.
	Finished func()

	// Route is set by Session.Route. Its slices are valid until the session routes again.
	Route routing.Result
	// Unselected is set by Session.Route. It counts the JMS subscriptions that were left out of Route because of their filters.
	Unselected int
}

// Returned reports whether the message is mandatory and unroutable, and so must go back to its publisher. Replies sent through direct
// reply-to are never returned.
func (p *Publication) Returned() bool {
	return p.Mandatory && p.Route.Unroutable() && !(p.Message.Exchange == "" && topology.IsReplyQueue(p.Message.RoutingKey))
}

// Route checks a message's permissions and properties in RabbitMQ's order, and finds its queues. It waits while a resource alarm or a quota
// blocks the message. If Route returns ErrNoLease, the session remains usable (see Reject).
func (s *Session) Route(ctx context.Context, p *Publication) error {
	if p.Waiter != nil {
		return p.Waiter.route(ctx, p)
	}
	return s.route(ctx, p)
}

func (s *Session) route(ctx context.Context, p *Publication) error {
	c, m := s.c, &p.Message
	m.Priority, m.HasPriority, m.TTL, m.Blind = p.View.Priority, p.View.HasPriority(), queue.NoTTL, nil
	if c.cfg.Interceptors.Incoming() {
		if err := c.intercept(p); err != nil {
			return err
		}
	}
	if err := c.resolveLongKey(p); err != nil {
		return err
	}
	if err := c.checkSize(m); err != nil {
		return err
	}
	c.watchFlow()
	received := c.requestTime()
	if !c.cfg.Lease.Covers(received) {
		s.writable.valid = false // the cached write permissions may be stale without the lease
		if err := s.awaitPublishLease(ctx, p.Waiter, received, p.Reliable); err != nil {
			return err
		}
	}
	if err := s.checkWritable(m.Exchange, received); err != nil {
		return err
	}
	doubt, moreKeys := c.inDoubt(), p.AliasKeys
	s.findQueues(p, moreKeys)
	if p.Route.Exchange == nil && c.readBarrier(ctx) {
		s.findQueues(p, moreKeys)
	}
	x := p.Route.Exchange
	if x == nil {
		return topology.ExchangeNotFound(s.vhost(), m.Exchange)
	}
	if err := topology.CheckPublish(x); err != nil {
		return err
	}
	if p.View.NeedsChecks() || x.Type == topology.Topic {
		keys, err := s.checkProperties(p, x)
		if err != nil {
			return err
		}
		if len(keys) > 0 {
			moreKeys = append(keys, moreKeys...)
			s.findQueues(p, moreKeys)
		}
	}
	for doubt.Any(p.Route.Queues) && p.needsCertainRoute() {
		if err := s.awaitCertainRoute(ctx, p, received); err != nil {
			return err
		}
		doubt = c.inDoubt()
		s.findQueues(p, moreKeys)
	}
	if p.Route.Exchange == nil {
		return topology.ExchangeNotFound(s.vhost(), m.Exchange)
	}
	p.Unselected = p.Route.Select(m, p.Origin, &s.selected)
	return s.admit(ctx, p)
}

func (s *Session) findQueues(p *Publication, moreKeys []string) {
	p.Route = s.routes.Route(p.Message.Exchange, p.Message.RoutingKey, moreKeys, &p.View)
	p.Message.DuplicateCheck = p.Route.DuplicateCheck
	if s.c.mover {
		p.exemptFromDeduplication()
	}
}

// maxNameBytes limits the length of exchange names and routing keys, so that every protocol can deliver them. See also resolveLongKey.
const maxNameBytes = 255

func (c *Client) checkSize(m *queue.Message) error {
	switch {
	case len(m.Properties) > c.cfg.MaxPropertyBytes:
		return errcode.TooLarge.Wrap(errorf(PreconditionFailed, "message properties and headers of %d bytes are larger than the maximum of %d, which frame_max sets",
			len(m.Properties), c.cfg.MaxPropertyBytes))
	case len(m.Extensions) > c.cfg.MaxPropertyBytes && format10.Is(m):
		return errcode.TooLarge.Wrap(errorf(PreconditionFailed, "message annotations, properties and footer of %d bytes are larger than the maximum of %d, which frame_max sets",
			len(m.Extensions), c.cfg.MaxPropertyBytes))
	}
	return c.CheckBodySize(uint64(len(m.Body)))
}

// checkProperties validates and applies the properties that the broker acts on, and checks topic permissions. It
// returns the routing keys of the CC and BCC headers.
func (s *Session) checkProperties(p *Publication, x *topology.Exchange) (keys []string, err error) {
	c, m, v := s.c, &p.Message, &p.View
	if string(v.ReplyTo) == topology.ReplyTo {
		if err := s.setReplyTo(m); err != nil {
			return nil, err
		}
	}
	if ttl, ok, err := v.TTL(); err != nil {
		return nil, err
	} else if ok {
		m.TTL = ttl
	}
	if err := v.CheckDeliveryMode(); err != nil {
		return nil, err
	}
	if v.HasHeaders() {
		if keys, err = c.checkHeaders(m, v); err != nil {
			return nil, err
		}
	}
	if err := s.setDueTime(p, keys); err != nil {
		return nil, err
	}
	if err := c.checkTopicWrite(x, m.RoutingKey, keys); err != nil {
		return nil, err
	}
	if v.HasUserID() && string(v.UserID) != c.Info.User && !c.identity.Impersonates() {
		return nil, errcode.WrongUserID.Wrap(errorf(PreconditionFailed, "user_id property set to '%s' but authenticated user was '%s'", v.UserID, c.Info.User))
	}
	return keys, nil
}

// checkHeaders returns the routing keys in the CC and BCC headers, and removes BCC from the message. It rejects a message with more headers
// than the cluster's older nodes can decode.
func (c *Client) checkHeaders(m *queue.Message, v *message.View) ([]string, error) {
	if v.ExceedsTableEntries() {
		if err := c.view(func(t *topology.Topology) error {
			return t.RequireLevel(level.Second, fmt.Sprintf("a message with more than %d headers", message.MaxLevel1Headers))
		}); err != nil {
			return nil, err
		}
	}
	cc, _, err := v.RoutingKeys("CC")
	if err != nil {
		return nil, err
	}
	bcc, ok, err := v.RoutingKeys("BCC")
	if !ok {
		return cc, err
	}
	m.Blind = bcc
	m.Properties, err = message.WithoutHeader(m.Properties, "BCC")
	return append(cc, bcc...), err
}

// resolveLongKey checks the length of a routing key. Only a message with x-full-routing-key can have a key over 255 bytes. If the message
// has the shortened key, as it does after a shovel or a federation link, resolveLongKey restores the whole key. Routing and topic
// permissions then use the whole key.
func (c *Client) resolveLongKey(p *Publication) error {
	m := &p.Message
	if full, ok := p.View.FullKey(m.RoutingKey); ok {
		var supported bool
		c.cfg.Definitions.View(func(t *topology.Topology) { supported = t.Level() >= level.Fourth })
		if supported {
			m.RoutingKey = full
			return nil
		}
	}
	if len(m.RoutingKey) > maxNameBytes {
		return errorf(PreconditionFailed, "routing key of %d bytes is longer than the maximum of %d", len(m.RoutingKey), maxNameBytes)
	}
	return nil
}
