package mqtt

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/convert"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
)

// A QoS 2 exchange must stay with one session, but a shared queue gives a message to another member when a node fails.
// A member with a durable session therefore moves each QoS 2 message to its own queue, in a handover:
//
//  1. It claims the message in the meta group. The first claim wins, and comes with a deduplication stamp.
//  2. It publishes the message to the winner's queue with that stamp, so the queue stores it once.
//  3. It acknowledges the message in the shared queue, and removes the claim when that is committed.
//
// Any member that gets a redelivered QoS 2 message checks for a claim, and finishes an interrupted handover.

// refusedPause is the retry delay after a member's own queue refuses a message.
const refusedPause = time.Second

type handoverState struct {
	running   bool
	unclaimed seqSet // redelivered messages not claimed by another session; they are sent without a handover
	retried   seqSet // messages to retry after a failed handover; they may already have a claim
	// progress is, for the session's own queue, the number of messages sent to the client. For a shared queue, it is the own queue's count
	// at the last handover. The difference shows how much the client has consumed since then.
	progress int
}

// transfer is one message of a handover.
type transfer struct {
	delivery leader.Delivery
	message  convert.Message
	keep     bool // this session wants to move the message into its own queue
	claim    mqttstate.Handover
	outcome  leader.Answer // outcome for the shared queue; if 0, the message is sent directly to the client
}

// keeps reports whether a message from a shared subscription must move to the session's own queue. The message's delivery options are in g.
func (s *source) keeps(g grant) bool { return g.qos == 2 && s.box.conn.session.durable }

func (s *source) needsClaim(d *leader.Delivery, m *convert.Message, g grant) bool {
	return g.matched && m.QoS == 2 && (s.keeps(g) || (d.Redelivered && !s.handover.unclaimed.has(d.Seq)))
}

// startHandover starts a handover of the messages at the front of s.pending. It holds off while the session's own queue has a backlog, so
// that a slow member leaves the shared messages to the other members.
func (s *source) startHandover() {
	c := s.box.conn
	if q := s.box.queue; q != nil && c.session.durable {
		if q.sub == nil || (q.pending.len() > 0 && q.handover.progress-s.handover.progress < 2*c.settings.window) {
			return
		}
		s.handover.progress = q.handover.progress
	}
	var transfers []*transfer
	for s.pending.len() > 0 && len(transfers) < maxSeqRanges {
		t := &transfer{delivery: *s.pending.at(0), outcome: leader.Interrupt}
		t.message = s.decoder.Decode(&t.delivery.Message)
		g := s.sharedGrant(&t.delivery, &t.message)
		if !s.needsClaim(&t.delivery, &t.message, g) {
			break
		}
		t.keep = s.keeps(g)
		transfers = append(transfers, t)
		s.pending.pop()
	}
	s.handover.running = true
	share := s.share
	c.spawn(func(ctx context.Context) {
		err := s.handOver(ctx, share, transfers)
		if errors.Is(err, confirm.ErrRefused) {
			core.Sleep(ctx, refusedPause)
			err = nil
		}
		s.finishHandover(transfers)
		if err == nil {
			err = s.removeClaims(ctx, share, transfers)
		}
		if err != nil {
			s.fail(err)
		}
	})
}

// handOver claims and publishes the messages, and sets their outcomes. After an error, the messages are requeued.
func (s *source) handOver(ctx context.Context, share *subscription, transfers []*transfer) error {
	c := s.box.conn
	if err := s.claim(ctx, share, transfers); err != nil {
		return err
	}
	copies := c.newCopier(len(transfers))
	var copied []*transfer
	for _, t := range transfers {
		own := t.claim.ClientID == c.key.ClientID && !t.claim.Ended
		switch {
		case t.delivery.Lease.Expired(time.Now()): // requeue the message, because another member may already have handed it over
		case own && !t.keep && !c.session.durable:
			s.unclaim(share, t)
			t.outcome = 0
		case !s.address(t, share, own):
			s.unclaim(share, t)
			if own {
				t.outcome = 0
			}
		default:
			if err := copies.send(ctx, &t.message, &t.claim.Stamp); err != nil {
				return err
			}
			copied = append(copied, t)
		}
	}
	if err := copies.wait(ctx); err != nil {
		return err
	}
	for _, t := range copied {
		t.outcome = leader.Ack
	}
	return nil
}

func (s *source) claim(ctx context.Context, share *subscription, transfers []*transfer) error {
	c := s.box.conn
	outcomes := make(chan error, len(transfers))
	for _, t := range transfers {
		claim := mqttstate.Claim{Key: c.key, Generation: c.session.generation, Name: share.share, Filter: share.filter, Delivery: s.claimKey(t)}
		c.server.cluster.Store.Submit(claim, func(r mqttstate.Result, err error) {
			t.claim = r.Handover
			outcomes <- err
		})
	}
	return awaitAll(ctx, outcomes, len(transfers))
}

func (s *source) claimKey(t *transfer) mqttstate.Delivery {
	return mqttstate.Delivery{Queue: s.subscriber.Queue.ID, Seq: t.delivery.Seq}
}

// unclaim removes a claim asynchronously. Leftover claims are harmless, and the meta group limits their number.
func (s *source) unclaim(share *subscription, t *transfer) {
	c := s.box.conn
	c.server.cluster.Store.Submit(mqttstate.Unclaim{VHost: c.key.VHost, Name: share.share, Filter: share.filter, Delivery: s.claimKey(t)}, nil)
}

// address prepares a message for the claiming session's queue. It returns false if the session or its queue no longer exists. The message
// may then go to any member. That session may already have received it, but a duplicate is better than a loss.
func (s *source) address(t *transfer, share *subscription, own bool) bool {
	c := s.box.conn
	q := c.durableQueue(mqttstate.QueueName(t.claim.ClientID))
	if q == nil || t.claim.Ended {
		return false
	}
	winner := share
	if !own {
		winner = c.server.memberOptions(mqttstate.Key{VHost: c.key.VHost, ClientID: t.claim.ClientID}, share)
	}
	var g grant
	m := &t.message
	g.add(winner, m, false)
	m.QoS, m.Retain, m.Direct = g.qos, g.retain, convert.Direct{Queue: q.ID, SubscriptionID: winner.id}
	return true
}

// memberOptions returns another member's options for a shared subscription, or plain QoS 2 if that member has left.
func (s *Server) memberOptions(member mqttstate.Key, share *subscription) *subscription {
	found := &subscription{options: 2}
	s.cluster.Store.Read(func(state *mqttstate.State) {
		record, ok := state.Session(member)
		if !ok {
			return
		}
		if i := slices.IndexFunc(record.Shares, func(o mqttstate.Share) bool { return o.Name == share.share && o.Filter == share.filter }); i >= 0 {
			found.options, found.id = packet.Options(record.Shares[i].Options), record.Shares[i].ID
		}
	})
	return found
}

// finishHandover settles the messages in the shared queue. Messages to be sent directly to the client are instead put back at the front of
// s.pending.
func (s *source) finishHandover(transfers []*transfer) {
	b := s.box
	grouped := s.subscriber.HasGroups()
	b.mu.Lock()
	defer b.mu.Unlock()
	var pending fifo[leader.Delivery]
	for _, t := range transfers {
		if t.outcome == 0 && !t.keep {
			s.handover.unclaimed.add(t.delivery.Seq)
			pending.push(t.delivery)
		} else if t.outcome == leader.Ack {
			s.discard(&t.delivery, leader.Ack)
		} else if grouped && t.outcome == leader.Interrupt && !t.delivery.Lease.Expired(time.Now()) {
			t.delivery.Redelivered = true
			s.handover.retried.add(t.delivery.Seq)
			pending.push(t.delivery) // retry locally, because the other pending messages would overtake a requeued message
		} else {
			s.discard(&t.delivery, leader.Interrupt)
		}
	}
	for s.pending.len() > 0 {
		pending.push(s.pending.pop())
	}
	s.pending, s.handover.running = pending, false
	s.flushSettlements()
	b.pump()
}

// returnPending requeues the unsent messages. Messages that may have been claimed are flagged as redelivered, so that the
// next member checks for a claim.
func (s *source) returnPending() {
	for s.pending.len() > 0 {
		seq, outcome := s.pending.pop().Seq, leader.Unseen
		if s.handover.retried.has(seq) {
			outcome = leader.Interrupt
		}
		s.settle(seq, outcome)
	}
}

// removeClaims removes the claims on messages acknowledged in the shared queue. It keeps a claim if the delivery's lease has expired,
// because the queue may then have ignored the acknowledgement. If the message is redelivered, the claim keeps it from going to a second
// member.
func (s *source) removeClaims(ctx context.Context, share *subscription, transfers []*transfer) error {
	if err := s.sub.Settled(ctx); err != nil {
		return err
	}
	for _, t := range transfers {
		if t.outcome == leader.Ack && !t.delivery.Lease.Expired(time.Now()) {
			s.unclaim(share, t)
		}
	}
	return nil
}
