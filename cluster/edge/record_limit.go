package edge

import (
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/budget"
)

// recordBytes is charged for each unacknowledged message. It covers the records of the subscription and of the front end,
// and the span that settles or resumes the delivery.
const recordBytes = 96

// recordLimit keeps a consumer's records of unacknowledged messages within this node's memory budget.
//
// Normally the leader gets all of the consumer's message credit, and records are charged as the deliveries arrive, so an
// idle consumer reserves nothing. Once a consumer has had to wait for memory, the leader keeps only the credit for which
// memory is reserved. The attachment's mu guards the fields.
type recordLimit struct {
	vhost     string
	allowance budget.Allowance
	read      int  // number of unacknowledged stream or browse deliveries, which are not in subscription.unacked
	enforced  bool // credit is limited to reserved memory; set by a wait for memory, cleared once few messages are held
	withheld  int  // the part of subscription.messages that the leader may not use
}

// heldRecords returns the number of deliveries that the consumer has not settled. The caller holds a.mu.
func (s *subscription) heldRecords() int { return s.unacked.Len() + s.records.read }

// limitRecords updates the memory reservation and the leader's credit. It must follow every change to the unacknowledged
// messages or the message credit. The caller holds a.mu.
func (s *subscription) limitRecords() {
	if s.state >= releasing {
		return // the memory stays charged until the requeue is committed
	}
	r, held := &s.records, s.heldRecords()
	r.allowance.Update(held, s)
	r.enforced = r.allowance.Waiting() || (r.enforced && r.allowance.Reserves())
	withheld := 0
	if r.enforced {
		withheld = max(s.messages-(r.allowance.Limit()-held), 0)
	}
	s.memory.SetRecordsFull(withheld > 0 && held >= r.allowance.Limit())
	if withheld != r.withheld && s.state == consuming {
		s.passCredit(r.withheld-withheld, 0, true)
		r.withheld = withheld
	}
}

// releaseRecords returns the memory of a subscription that has ended. The caller holds a.mu.
func (s *subscription) releaseRecords() { s.records.allowance.Update(0, s) }

// settleRead counts deliveries to a stream consumer or browser as settled. A direct consumer reports its acks with its progress.
func (s *subscription) settleRead(outcome leader.Outcome, ranges ...queue.Range) {
	s.lock()
	defer s.a.mu.Unlock()
	before := s.records.read
	for _, r := range ranges {
		s.records.read = max(s.records.read-int(r.Last-r.First+1), 0) // a client may repeat a settlement whose commit it stopped awaiting
	}
	if s.direct != nil && outcome == leader.Ack {
		s.direct.acked += before - s.records.read
		s.advance(s.next, 0)
	}
	s.limitRecords()
}

// revokeWithheld revokes the credit withheld from the leader, and returns it for a drain to report as unused. If memory allows more
// deliveries, it revokes nothing: the caller of Drain then drains again or revokes the credit itself. The caller holds a.mu.
func (s *subscription) revokeWithheld() (credit int) {
	if s.heldRecords() >= s.records.allowance.Limit() {
		credit, s.records.withheld = s.records.withheld, 0
	}
	return credit
}

// OpenRecordAccount implements budget.AllowanceOwner.
func (s *subscription) OpenRecordAccount() (*budget.Account, int64) {
	return s.a.e.cfg.Memory.Account(budget.Unacked, s.records.vhost), recordBytes
}

// RecordsGranted implements budget.AllowanceOwner.
func (s *subscription) RecordsGranted(apply func()) {
	s.lock()
	defer s.a.mu.Unlock()
	apply()
	s.limitRecords()
}
