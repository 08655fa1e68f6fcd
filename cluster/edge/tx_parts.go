package edge

import (
	"cmp"
	"context"
	"slices"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/wait"
)

// heldDelivery is one settlement in a transaction. All of its deliveries share a subscription and a requeue count.
type heldDelivery struct {
	queue.TxSettlement
	s *subscription
}

// heldDeliveries adds the requeue counts to a transaction's settlements. It omits those of stream consumers, which no queue stores.
// It fails if a subscription no longer holds a message, which means that a second delivery of that message was already settled.
func heldDeliveries(settlements []Settlement) (held []heldDelivery, err error) {
	for _, t := range settlements {
		if s := t.Subscription.s; !s.reads() {
			if held, err = s.appendHeld(held, t); err != nil {
				return nil, err
			}
		}
	}
	return held, nil
}

func (s *subscription) appendHeld(held []heldDelivery, t Settlement) ([]heldDelivery, error) {
	s.lock()
	defer s.a.mu.Unlock()
	first := len(held)
	for _, r := range t.Ranges {
		for seq := r.First; seq <= r.Last; seq++ {
			returned, ok := s.unacked.Lookup(seq)
			if !ok && s.state != released { // a missing message was redelivered, unless the subscription has ended; then let the leader report the cause
				return nil, aborted(queue.TxRedelivered, s.queue)
			}
			if len(held) == first || held[len(held)-1].Returned != returned {
				held = append(held, heldDelivery{queue.TxSettlement{Queue: s.queue, Outcome: t.Outcome.TxOutcome(), Returned: returned}, s})
			}
			h := &held[len(held)-1]
			if n := len(h.Ranges); n > 0 && h.Ranges[n-1].Last+1 == seq {
				h.Ranges[n-1].Last = seq
			} else {
				h.Ranges = append(h.Ranges, queue.Range{First: seq, Last: seq})
			}
		}
	}
	return held, nil
}

// forget removes h's deliveries from the subscription after the transaction has settled them. If the transaction requeued a message, the
// subscription may already have received it again. That new delivery has a different requeue count and is kept.
func (h heldDelivery) forget() {
	s := h.s
	s.lock()
	defer s.a.mu.Unlock()
	for _, r := range h.Ranges {
		for seq := r.First; seq <= r.Last; seq++ {
			if s.unacked.Get(seq) == h.Returned {
				s.unacked.Delete(seq)
			}
		}
	}
	s.limitRecords()
	if s.sink == nil && s.state == holding {
		s.recordOutcomes(leader.Ack, nil) // acknowledges nothing, but releases a basic.get's subscription if it holds no more messages
	}
}

// heldUntilDeleted reports whether the queue was deleted before another consumer could receive the deliveries.
func heldUntilDeleted(ctx context.Context, held []heldDelivery, id queue.ID) bool {
	return !slices.ContainsFunc(held, func(h heldDelivery) bool { return h.Queue == id && !h.s.awaitDeletion(ctx) })
}

// awaitDeletion waits for the leader to report the deletion of s.queue. It reports whether s kept its unacknowledged messages until then.
func (s *subscription) awaitDeletion(ctx context.Context) bool {
	for {
		s.lock()
		known, held := s.resumed || s.state >= releasing, s.heldUntilDeleted
		progress := s.a.progressing()
		s.a.mu.Unlock()
		if known {
			return held
		}
		if !wait.On(ctx, progress) {
			return false
		}
	}
}

func publishesTo(messages []queue.Routed, id queue.ID) bool {
	return slices.ContainsFunc(messages, func(m queue.Routed) bool { return slices.Contains(m.Queues, id) })
}

// txPart is the part of a transaction for one target.
type txPart struct {
	target      Target
	messages    []partMessage
	messageSize int // an upper bound for the encoded messages
	settlements []queue.TxSettlement
	controlSize int // upper bound on the encoded size of the settlements
}

// partMessage is a message and its destination queues within one part of a transaction.
type partMessage struct {
	queues  []queue.ID
	message *queue.Message
}

// encode returns the part's publish batch, or nil if it has no messages. The part does not keep the batch, so that the parts
// of a large transaction are not all in memory at once.
func (p *txPart) encode() []byte {
	if p == nil || len(p.messages) == 0 {
		return nil
	}
	var b queue.Builder
	b.Expect(p.messageSize)
	for _, m := range p.messages {
		b.Add(m.queues, m.message)
	}
	return b.SealCarried()
}

// txParts collects the parts of a transaction.
type txParts []*txPart

func (parts *txParts) of(t Target) *txPart {
	for _, p := range *parts {
		if p.target == t {
			return p
		}
	}
	*parts = append(*parts, &txPart{target: t})
	return (*parts)[len(*parts)-1]
}

// locate returns a queue's Target. It returns false if the queue is unknown, or is transient and its host is gone.
func (e *Edge) locate(id queue.ID) (Target, bool) {
	t, ok := e.target(id)
	return t, ok && !e.homeGone(t)
}

// split divides a transaction into parts, with the primary's part first. It fails if a destination queue was deleted after routing, because
// committing would then settle the consumed messages without storing the published messages.
func (e *Edge) split(messages []queue.Routed, held []heldDelivery) ([]*txPart, error) {
	var parts txParts
	for _, h := range held {
		t, ok := e.locate(h.Queue)
		if !ok {
			return nil, aborted(queue.TxQueueDeleted, h.Queue)
		}
		p := parts.of(t)
		p.settlements = append(p.settlements, h.TxSettlement)
		p.controlSize += 32 * (1 + len(h.Ranges))
		if p.controlSize > leader.MaxTxBytes {
			return nil, aborted(queue.TxTooLarge, 0)
		}
	}
	queues := make(map[*txPart][]queue.ID)
	for i := range messages {
		m := &messages[i]
		for _, id := range m.Queues {
			t, ok := e.locate(id)
			if !ok {
				return nil, aborted(queue.TxQueueDeleted, id)
			}
			p := parts.of(t)
			queues[p] = append(queues[p], id)
		}
		for p, to := range queues {
			p.messages = append(p.messages, partMessage{to, &m.Message})
			p.messageSize += queue.MaxAddedBytes(to, &m.Message)
			if p.controlSize+p.messageSize > leader.MaxTxBytes {
				return nil, aborted(queue.TxTooLarge, 0)
			}
		}
		clear(queues)
	}
	return e.primaryFirst(parts), nil
}

// primaryFirst makes the largest replicated part the primary by moving it to the front. This saves I/O, because the primary writes its
// messages to the log once and every other participant writes them twice. If all parts are transient, primaryFirst adds an empty replicated
// part as the primary, so that the commit decision survives node failures.
func (e *Edge) primaryFirst(parts []*txPart) []*txPart {
	weight := func(p *txPart) int {
		if p.target.Group == 0 {
			return -1
		}
		return p.messageSize
	}
	slices.SortStableFunc(parts, func(a, b *txPart) int { return cmp.Compare(weight(b), weight(a)) })
	if len(parts) > 1 && parts[0].target.Group == 0 && e.cfg.AnyGroup != nil {
		if group, ok := e.cfg.AnyGroup(); ok {
			return slices.Insert(parts, 0, &txPart{target: Target{Group: group}})
		}
	}
	return parts
}
