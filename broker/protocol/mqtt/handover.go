package mqtt

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/convert"
	"github.com/warrenmq/warren/broker/protocol/mqtt/internal/fifo"
	"github.com/warrenmq/warren/broker/protocol/mqtt/internal/seqset"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/internal/wait"
)

// A QoS 2 handshake must stay with one session, but after a node failure a shared queue redelivers messages to other members. A member with
// a durable session therefore moves each QoS 2 message to the session's own queue. This move is called a handover:
//
//  1. The member claims the message (shared.go). The first claim wins and receives a deduplication stamp.
//  2. The member publishes the message to the winner's queue. The stamp ensures that the queue stores only one copy.
//  3. The member acknowledges the message in the shared queue. Once the acknowledgement commits, the member removes the claim.
//
// When a member receives a redelivered QoS 2 message, it checks for a claim and finishes any interrupted handover.

// refusedPause is the retry delay after a session's own queue refuses a message that is being moved there from a shared queue.
const refusedPause = time.Second

type handoverState struct {
	running   bool
	unclaimed seqset.Set // redelivered messages not claimed by another session; they are sent without a handover
	retried   seqset.Set // messages to retry after a failed handover; they may already have a claim
	// progress paces the moves from a shared queue into the session's own queue. On the own queue's source, it counts the messages sent to
	// the client. On a shared queue's source, it holds the value of that counter at the last move.
	progress int
}

// transfer is a QoS 2 message that is being moved from a shared queue to a session's own queue.
type transfer struct {
	delivery leader.Delivery
	message  convert.Message
	keep     bool // this session wants to move the message into its own queue
	claim    mqttstate.Handover
	inGroup  bool           // the claim is in the shared queue's group, and not in the meta group
	removed  bool           // the message has already left the shared queue, so it has no claim
	outcome  leader.Outcome // how to settle the message in the shared queue; 0 means send it directly to the client instead
}

// keeps reports whether a message from a shared subscription must move to the session's own queue. The message's delivery options are in g.
func (s *source) keeps(g grant) bool { return g.qos == 2 && s.box.conn.session.durable }

func (s *source) needsClaim(d *leader.Delivery, m *convert.Message, g grant) bool {
	return g.matched && m.QoS == 2 && (s.keeps(g) || (d.Redelivered && !s.handover.unclaimed.Has(d.Seq)))
}

// startHandover starts moving the QoS 2 messages at the front of s.pending from the shared queue to a session's queue. It holds off while
// this session's own queue has a backlog, so that a slow subscriber leaves the shared messages to the other subscribers.
func (s *source) startHandover() {
	c := s.box.conn
	if q := s.box.queue; q != nil && c.session.durable {
		if q.sub == nil || (q.pending.Len() > 0 && q.handover.progress-s.handover.progress < 2*c.settings.window) {
			return
		}
		s.handover.progress = q.handover.progress
	}
	var transfers []*transfer
	for s.pending.Len() > 0 && len(transfers) < seqset.MaxRanges {
		t := &transfer{delivery: *s.pending.At(0), outcome: leader.Interrupt}
		t.message = s.decoder.Decode(&t.delivery.Message)
		g := s.sharedGrant(&t.delivery, &t.message)
		if !s.needsClaim(&t.delivery, &t.message, g) {
			break
		}
		t.keep = s.keeps(g)
		transfers = append(transfers, t)
		s.pending.Pop()
	}
	s.handover.running = true
	share := s.share
	c.spawn(func(ctx context.Context) {
		err := s.handOver(ctx, share, transfers)
		if errors.Is(err, confirm.ErrRefused) {
			wait.Sleep(ctx, refusedPause)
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

// handOver claims the shared messages (shared.go), copies each one to the queue of the session that claimed it first, and sets their
// outcomes. After an error, the messages are requeued.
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
		case t.removed: // another delivery of the message was acknowledged first
			t.outcome = leader.Ack
		case t.delivery.Lease.Expired(time.Now()): // keep the default outcome, a requeue: another member may already have moved this message to its queue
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

// address prepares a shared message for the queue of the session that claimed it. If that session or queue is gone, it returns false and
// any member may take the message. The claiming session may already have received it, but a duplicate is better than a loss.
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
	var pending fifo.List[leader.Delivery]
	for _, t := range transfers {
		if t.outcome == 0 && !t.keep {
			s.handover.unclaimed.Add(t.delivery.Seq)
			pending.Push(t.delivery)
		} else if t.outcome == leader.Ack {
			s.discard(&t.delivery, leader.Ack)
		} else if grouped && t.outcome == leader.Interrupt && !t.delivery.Lease.Expired(time.Now()) {
			t.delivery.Redelivered = true
			s.handover.retried.Add(t.delivery.Seq)
			pending.Push(t.delivery) // retry locally, because the other pending messages would overtake a requeued message
		} else {
			s.discard(&t.delivery, leader.Interrupt)
		}
	}
	for s.pending.Len() > 0 {
		pending.Push(s.pending.Pop())
	}
	s.pending, s.handover.running = pending, false
	s.flushSettlements()
	b.pump()
}

// returnPending requeues the unsent messages.
func (s *source) returnPending() {
	for s.pending.Len() > 0 {
		d := s.pending.Pop()
		s.subscriber.Memory.Release(d.Cost())
		s.settle(d.Seq, s.unsentOutcome(d.Seq))
	}
}

// unsentOutcome returns the outcome that requeues an unsent message. If a session may have claimed a shared message, the message is flagged
// as redelivered, because other members look for a claim only on redeliveries.
func (s *source) unsentOutcome(seq uint64) leader.Outcome {
	if s.handover.retried.Has(seq) {
		return leader.Interrupt
	}
	return leader.Unseen
}

// removeClaims deletes the record of which session took each message, once the shared queue has the acknowledgement. If the
// delivery's lease has expired, the queue may have ignored the acknowledgement and may redeliver the message. That record is kept, so that
// the message cannot go to a second member.
func (s *source) removeClaims(ctx context.Context, share *subscription, transfers []*transfer) error {
	if err := s.sub.Settled(ctx); err != nil {
		return err
	}
	for _, t := range transfers {
		if t.outcome == leader.Ack && !t.removed && !t.delivery.Lease.Expired(time.Now()) {
			s.unclaim(share, t)
		}
	}
	return nil
}
