package mqtt

import (
	"context"
	"errors"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/convert"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/topicfilter"
)

func (s *subscription) asShare() []mqttstate.Share {
	return []mqttstate.Share{{Name: s.share, Filter: s.filter, Options: uint8(s.options), ID: s.id}}
}

// sharedSubscription is the inverse of asShare.
func sharedSubscription(share mqttstate.Share) *subscription {
	return &subscription{share: share.Name, filter: share.Filter, options: packet.Options(share.Options), id: share.ID, queued: true}
}

// prepareShare gives the session the record and the queue that joinShare needs.
func (c *conn) prepareShare(ctx context.Context, s *subscription) error {
	if c.session.generation == 0 {
		open := c.newOpen()
		open.IfAbsent = true
		if _, err := c.openRecord(ctx, open); err != nil {
			return err
		}
	}
	return c.prepareHandovers(ctx, s)
}

// joinShare adds the session to a shared subscription. If the session is already a member (old is not nil), it only updates the options. It
// records the membership before declaring the queue, because a queue without members could be deleted as unused.
func (c *conn) joinShare(ctx context.Context, old, s *subscription) error {
	if err := c.update(ctx, mqttstate.Update{Join: s.asShare()}); err != nil {
		return err
	}
	if old != nil {
		s.source = old.source
	} else if err := c.openShare(ctx, s); err != nil {
		return errors.Join(err, c.update(ctx, mqttstate.Update{Leave: s.asShare()}))
	}
	return nil
}

// prepareHandovers creates a durable session's own queue if s has QoS 2, because shared QoS 2 messages are moved there (handover.go).
func (c *conn) prepareHandovers(ctx context.Context, s *subscription) error {
	if !c.session.durable || s.options.QoS() < 2 {
		return nil
	}
	return c.ensureQueue(ctx)
}

// openShare declares, binds and consumes the queue of a shared subscription.
func (c *conn) openShare(ctx context.Context, s *subscription) (err error) {
	if err := c.prepareHandovers(ctx, s); err != nil {
		return err
	}
	name := mqttstate.ShareQueueName(s.share, s.filter)
	if err := c.declareQueue(ctx, name, true); err != nil {
		return err
	}
	if err := c.confirmMembership(ctx, s, name); err != nil {
		return err
	}
	if _, err := c.bind(ctx, s, name); err != nil {
		return err
	}
	if s.source, err = c.newSource(ctx, name, core.ConsumeOptions{Prefetch: c.settings.window}); err != nil {
		return err
	}
	s.source.share = s
	c.box.add(ctx, s.source, true)
	return nil
}

// confirmMembership checks that the connection still owns its session before it binds a new shared queue. The session may have ended just
// before the queue was declared, in which case its cleanup missed the queue. Once bound, that queue would collect messages forever.
func (c *conn) confirmMembership(ctx context.Context, s *subscription, queueName string) error {
	if c.server.bound(new(c.binding(s, queueName))) {
		return nil
	}
	err := c.update(ctx, mqttstate.Update{})
	if errors.Is(err, mqttstate.ErrFenced) {
		c.submit(mqttstate.Update{Leave: s.asShare()}) // leaving deletes the shared queue, unless other sessions are members
	}
	return err
}

// leaveShare removes the session from a shared subscription. In-flight messages can still be acknowledged. Unsent messages go to other
// members.
func (c *conn) leaveShare(ctx context.Context, s *subscription) error {
	b, from := &c.box, s.source
	b.mu.Lock()
	sub := from.sub
	b.mu.Unlock()
	if sub != nil {
		from.subscriber.Cancel(ctx)
	}
	b.mu.Lock()
	from.leaving = true
	if sub != nil {
		from.returnPending()
	}
	b.subs.remove(s)
	b.countSubscriber()
	b.pump()
	b.mu.Unlock()
	return c.update(ctx, mqttstate.Update{Leave: s.asShare()})
}

// sharedGrant decides whether to send a message from a shared subscription's queue to the client, and with which options.
func (s *source) sharedGrant(d *leader.Delivery, m *convert.Message) (g grant) {
	if topicfilter.Match(s.share.filter, m.Topic) || d.Message.Exchange != s.decoder.Exchange {
		g.add(s.share, m, false)
	}
	return g
}

// sendShared sends or discards a shared queue's first pending message. It returns false if a handover (handover.go) must finish first.
func (s *source) sendShared(d *leader.Delivery) bool {
	if s.handover.running {
		return false
	}
	m := s.decoder.Decode(&d.Message)
	g := s.sharedGrant(d, &m)
	if s.needsClaim(d, &m, g) {
		s.startHandover()
		return false
	}
	s.send(d, &m, g, false, false)
	s.pending.pop()
	return true
}
