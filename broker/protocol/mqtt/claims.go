package mqtt

import (
	"context"
	"errors"
	"slices"

	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/queue"
)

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
