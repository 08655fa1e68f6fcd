package leader

import (
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/leader/internal/dispatch"
)

// Drain requests a Drained event once Sub has used up its message credit or no more messages are available to it. An
// edge has at most one Drain outstanding per subscription, and resends it after Resume. A cancelled subscription gets
// no response. Drain requires level 3.
type Drain struct {
	Sub        uint64
	KeepCredit bool // only ask for the ready count: revoke no credit, and do not wait for the consumer to get more byte credit
}

// Drained is the response to Drain. It arrives after all earlier deliveries.
type Drained struct {
	Sub    uint64
	Unused int    // the message credit that the leader has taken back
	Ready  uint64 // for a stream consumer or browser: an upper bound on its unread messages
}

func (Drain) request() {}
func (Drained) event() {}

// pendingDrain is a Drain that has not completed yet.
type pendingDrain struct {
	s          *sub
	keepCredit bool
	unused     int       // credit revoked so far
	credit     int       // message credit when the drain began
	deadline   time.Time // how long the drain may wait for a message under the delivery rate
}

func (at *attachment) requestDrain(r Drain) {
	s := at.subs[r.Sub]
	if s == nil {
		return
	}
	begin := func() {
		if s.Active {
			s.q.drains = append(s.q.drains, pendingDrain{s: s, keepCredit: r.KeepCredit, credit: s.Messages, deadline: time.Now().Add(MaxRateWait)})
			s.q.Schedule()
		}
	}
	if s.q.awaitsSettlements() {
		s.q.afterSettlements(begin)
	} else {
		begin()
	}
}

// finishDrains responds to the Drain requests that are complete after a pass over q. For any other drain, the event that it waits for
// schedules another pass.
func (q *queueRuntime) finishDrains() {
	if len(q.drains) == 0 || q.e.loop.Err() != nil {
		return
	}
	if !q.checkLease() { // without the lease, do not report the queue as drained: a newer leader may exist and have more messages
		return
	}
	for i := range q.drains {
		if d := &q.drains[i]; q.finishDrain(d) {
			d.s = nil
		}
	}
	q.drains = slices.DeleteFunc(q.drains, func(d pendingDrain) bool { return d.s == nil })
}

// finishDrain sends Drained if d is complete. It returns true if it did so, or if the consumer is canceled or disconnected.
func (q *queueRuntime) finishDrain(d *pendingDrain) bool {
	s := d.s
	if !s.Active || !s.at.attached {
		return true
	}
	receiving := s.Bytes > 0 && s.Memory() != dispatch.MemoryShort
	if !q.dispatch.Exhausted(&s.Consumer) && (!d.keepCredit || receiving) { // a keepCredit drain also ends when the consumer lacks byte credit or memory
		return false
	}
	// A drain without a message would make the queue look empty. It does not wait for more, because clients also drain to stop a consumer.
	if !d.keepCredit && s.Messages >= d.credit && q.dispatch.AwaitsTurn(&s.Consumer, d.deadline) {
		return false
	}
	if !d.keepCredit && s.Messages > 0 {
		d.unused, s.Messages = d.unused+s.Messages, 0
	}
	event := Drained{Sub: s.id, Unused: d.unused, Ready: q.dispatch.Available(&s.Consumer)}
	switch {
	case s.deferred == 0:
		s.at.out.Send(event)
	case d.keepCredit: // respond after the next commit; under load, some deliveries may always be waiting for a commit
		q.e.control.send(s.at, event)
	default: // some deliveries still wait for a commit; if one ends up unsent, its credit must be reported as unused
		return false
	}
	return true
}
