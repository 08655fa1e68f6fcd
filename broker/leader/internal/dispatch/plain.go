package dispatch

import (
	"github.com/warrenmq/warren/broker/leader/internal/control"
	"github.com/warrenmq/warren/broker/leader/internal/tracker"
	"github.com/warrenmq/warren/broker/queue"
)

// plain delivers messages in queue order. The other dispatchers embed it for its defaults.
type plain struct{ q *Queue }

func (p plain) serve() {
	if !p.begin() {
		return
	}
	q := p.q
	for c := q.consumers.pick(); c != nil && q.allowsDelivery(); c = q.consumers.pick() {
		d, result := p.get(c)
		if result != found {
			q.foundEmpty = result == empty && !q.msgs.Stalled
			return
		}
		q.consumers.advance(c)
		if !q.enlist(c, &d) {
			return
		}
	}
}

// begin starts a pass and serves the pending basic.get requests. It reports whether the consumers may be served.
func (p plain) begin() bool {
	if !p.q.beginDelivery(p.q.msgs.Returning()) { // deliver nothing while a requeue is uncommitted, or later messages would overtake the requeued one
		return false
	}
	return p.q.msgs.BeginDelivery() && p.q.serveGets()
}

// get delivers the next ready message to c.
func (p plain) get(c *Consumer) (Delivery, outcome) {
	q := p.q
	it, result := q.msgs.TakeNext()
	if result == tracker.Unfinished {
		q.msgs.Stalled = true
		return Delivery{}, tryAgain
	}
	if result == tracker.Empty || !q.reserved(it.Seq) {
		return Delivery{}, empty
	}
	var m queue.Message
	admitted := q.mayRead(c, &it) && q.load(&it, &m) && q.admit(c, &it, &m)
	if !admitted {
		q.msgs.PutBack(it.Seq, it.Priority)
		return Delivery{}, tryAgain
	}
	redelivered := q.msgs.Deliver(&c.Holder, &it, len(m.Body), c.NoAck)
	return Delivery{Seq: it.Seq, Redelivered: redelivered, Returned: it.Returned, Failed: it.Failed, Message: m}, found
}

func (p plain) open(c, old *Consumer) error { return p.q.openView(c, old) }
func (p plain) backlog(*Consumer) uint64    { return p.q.msgs.Backlog() }
func (p plain) caughtUp(c *Consumer) bool   { return c.Bytes > 0 && !p.q.msgs.Stalled }

func (plain) traits() Traits                            { return Traits{} }
func (plain) prepare()                                  {}
func (plain) largestBacklogs(int) []KeyBacklog          { return nil }
func (plain) wake(*Consumer)                            {}
func (plain) remove(_, _ *Consumer)                     {}
func (plain) awaitsCommit() bool                        { return false }
func (plain) stats(*queue.Queue, uint64) Stats          { return Stats{} }
func (plain) Claiming(*tracker.Holder, queue.Item) bool { return true }
func (plain) Settled(uint64)                            {}
func (plain) Returning(uint64)                          {}
func (plain) Released(uint64)                           {}
func (plain) Ready(uint64, uint8)                       {}
func (plain) Discarding(control.Fate, queue.Item)       {}
func (plain) Committed(*control.Settlement)             {}
func (plain) Purged()                                   {}
