package mqtt

import (
	"context"
	"errors"
	"slices"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/convert"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/queue"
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
	if topicfilter.Match(s.share.filter, m.Topic) || d.Message.Exchange != s.decoder.Exchange || s.wasMoved(d) {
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
	s.pending.Pop()
	return true
}

// Starting at cluster level 4, claims are stored in the queue group that hosts the shared queue. Existing claims stay in the meta group
// until their handovers finish. The meta group accepts no new claims at that level, so a message is never claimed in both places.

// claim sets the winning claim of each transfer.
func (s *source) claim(ctx context.Context, share *subscription, transfers []*transfer) error {
	c := s.box.conn
	if c.server.flowsInGroups() {
		c.server.cluster.Store.Read(func(state *mqttstate.State) {
			for _, t := range transfers {
				t.inGroup = !state.HasClaim(c.key.VHost, share.share, share.filter, s.claimKey(t))
			}
		})
	}
	if err := s.claimInMeta(ctx, share, slices.DeleteFunc(slices.Clone(transfers), func(t *transfer) bool { return t.inGroup })); err != nil {
		return err
	}
	return s.claimInGroup(ctx, slices.DeleteFunc(slices.Clone(transfers), func(t *transfer) bool { return !t.inGroup }))
}

// claimInMeta submits each transfer's claim to the meta group. If a claim now belongs in the queue group, it sets transfer.inGroup.
func (s *source) claimInMeta(ctx context.Context, share *subscription, transfers []*transfer) error {
	c := s.box.conn
	outcomes := make(chan error, len(transfers))
	for _, t := range transfers {
		claim := mqttstate.Claim{Key: c.key, Generation: c.session.generation, Name: share.share, Filter: share.filter, Delivery: s.claimKey(t)}
		c.server.cluster.Store.Submit(claim, func(r mqttstate.Result, err error) {
			t.claim = r.Handover
			if errors.Is(err, mqttstate.ErrClaimMoved) && c.server.cluster.Flows != nil {
				t.inGroup, err = true, nil
			}
			outcomes <- err
		})
	}
	return awaitAll(ctx, outcomes, len(transfers))
}

func (s *source) claimInGroup(ctx context.Context, transfers []*transfer) (err error) {
	if len(transfers) == 0 {
		return nil
	}
	c, q := s.box.conn, s.subscriber.Queue
	session := queue.FlowSession{Producer: c.session.producer, Generation: c.session.generation, ClientID: c.key.ClientID}
	outcomes, winners := make(chan error, len(transfers)), make([]*queue.Claim, len(transfers))
	for i, t := range transfers {
		claim := queue.FlowChange{Action: queue.FlowClaim, Session: session, Queue: q.ID, Seq: t.delivery.Seq}
		c.server.cluster.Flows.Submit(q.Group, claim, func(r queue.FlowResult, err error) {
			winners[i] = r.Claim
			outcomes <- flowError(r, err)
		})
	}
	if err := awaitAll(ctx, outcomes, len(transfers)); err != nil {
		return err
	}
	// The winning session may have just connected to another node. Without Sync, it could appear to have ended.
	if err := c.server.cluster.Store.Sync(ctx); err != nil {
		return err
	}
	c.server.cluster.Store.Read(func(state *mqttstate.State) {
		for i := 0; i < len(transfers) && err == nil; i++ {
			transfers[i].removed = winners[i] == nil
			if !transfers[i].removed {
				transfers[i].claim, err = state.HandoverFor(c.key, c.session.generation, winners[i])
			}
		}
	})
	return err
}

func (s *source) claimKey(t *transfer) mqttstate.Delivery {
	return mqttstate.Delivery{Queue: s.subscriber.Queue.ID, Seq: t.delivery.Seq}
}

// unclaim removes a claim asynchronously. A leftover claim is harmless, and later claims remove it.
func (s *source) unclaim(share *subscription, t *transfer) {
	c, q := s.box.conn, s.subscriber.Queue
	if !t.inGroup {
		c.server.cluster.Store.Submit(mqttstate.Unclaim{VHost: c.key.VHost, Name: share.share, Filter: share.filter, Delivery: s.claimKey(t)}, nil)
		return
	}
	unclaim := queue.FlowChange{Action: queue.FlowUnclaim, Queue: q.ID, Seq: t.delivery.Seq, Number: t.claim.Stamp.Number}
	c.server.cluster.Flows.Submit(q.Group, unclaim, func(queue.FlowResult, error) {})
}
