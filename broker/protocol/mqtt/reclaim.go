package mqtt

import "github.com/warrenmq/warren/broker/leader"

// A source prefetches messages beyond the client's in-flight limit. If the client is slow and other consumers need the memory of those
// messages, the source requeues them in three steps, which keep the messages in order:
//
//  1. It revokes its credit, so that the queue sends no more messages.
//  2. It waits for the deliveries that are already on their way, and then requeues all unsent messages.
//  3. It restores the credit once the client can accept a message.
type reclaimState struct {
	revoked  int  // message credit to restore in step 3
	draining bool // step 2 is waiting for the queue's leader
	counts   int  // number of sessionQueue.countReady calls that are waiting for the queue's leader
}

// reclaim starts to requeue the unsent messages. The caller must not hold outbox.mu.
func (s *source) reclaim() {
	if !s.box.conn.server.leadersDrain() {
		return
	}
	s.box.mu.Lock()
	defer s.box.mu.Unlock()
	r := &s.reclaiming
	if r.draining || !s.canRequeuePending() {
		return
	}
	if r.revoked == 0 {
		r.revoked = s.subscriber.Prefetch + qos0Credit // this is the most credit that a source can have
		s.sub.Credit(-r.revoked, 0)
	}
	r.draining = true
	s.sub.Drain(true, func(leader.Drained) { s.finishReclaim() })
}

// canRequeuePending reports whether s has unsent messages that it can requeue without changing their order. A handover may still put
// earlier messages back into s.pending, and a replay's count of ready messages would miss the messages requeued during the count.
func (s *source) canRequeuePending() bool {
	active := s.sub != nil && !s.leaving && !s.released && !s.box.closed
	return active && s.pending.len() > 0 && !s.handover.running && s.reclaiming.counts == 0
}

// finishReclaim requeues the unsent messages. It is called after the last delivery has arrived.
func (s *source) finishReclaim() {
	s.box.mu.Lock()
	defer s.box.mu.Unlock()
	s.reclaiming.draining = false
	for s.canRequeuePending() {
		d := s.pending.pop()
		alreadySent := s.absorb(&d) // after a leader change, a message can be both in flight and pending
		if !alreadySent {
			s.settle(d.Seq, s.unsentOutcome(d.Seq))
			s.credit++
			s.refund(d.Cost())
		}
	}
	s.box.pump()
}

// restoreCredit ends a reclaim if the client can accept a message. The next flush sends the credit.
func (s *source) restoreCredit() {
	if r := &s.reclaiming; r.revoked > 0 && !r.draining && s.box.hasRoom() {
		s.credit += r.revoked
		r.revoked = 0
	}
}
