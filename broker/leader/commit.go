package leader

import (
	"slices"

	"github.com/warrenmq/warren/broker/leader/internal/control"
	"github.com/warrenmq/warren/broker/queue"
)

// controlFlights is the maximum number of control batches in flight. At this limit, new commands accumulate in the next batch.
const controlFlights = 2

// pendingCommit collects the commands for the next log entry, and the events and callbacks that must wait for that entry to commit.
type pendingCommit struct {
	control.Batch
	acked    []*attachment // the edges with settlements in the batch
	events   []deferred
	then     []func()
	toReport map[queue.ID]struct{} // queues whose unacknowledged totals must be reported to the log

	gathering gathering
	// releases is set if the batch releases presettled messages. It then waits for the entries in flight: if the log refused one of them but
	// accepted the release, a message that was already delivered would be ready again.
	releases bool

	withReasons bool // the queue group supports counting removed messages by reason, so commands may include the reason
}

// deferred is an event for an edge that must not be sent until a log entry has committed.
type deferred struct {
	at    *attachment
	event Event
	s     *sub // the recipient, if the event carries deliveries
}

// send sends event after the commit of this batch.
func (c *pendingCommit) send(at *attachment, event Event) {
	c.events = append(c.events, deferred{at: at, event: event})
}

// report sends a Settled event to an edge after the commit of this batch.
func (c *pendingCommit) report(at *attachment) {
	if !slices.Contains(c.acked, at) {
		c.acked = append(c.acked, at)
	}
}

// afterCommit runs f when this batch and all earlier ones are committed.
func (c *pendingCommit) afterCommit(f func()) { c.then = append(c.then, f) }

// flushControl proposes the collected batch, unless it is still gathering or controlFlights batches are already in flight.
func (e *Engine) flushControl() {
	c := &e.control
	full := c.InFlight() >= controlFlights || (c.releases && c.InFlight() > 0)
	if !full {
		e.flushUnackedReports()
	}
	if e.keepGathering() || full {
		return
	}
	if c.Empty() {
		if c.InFlight() == 0 { // no commit is pending, so the deferred events can be sent now
			sendDeferred(c.events)
			for _, at := range c.acked {
				at.out.Send(Settled{Number: at.reportable()})
			}
			then := c.then
			c.events, c.acked, c.then = nil, c.acked[:0], nil
			c.gathering.reset()
			for _, f := range then {
				f()
			}
			if !c.Empty() { // the callbacks have added commands
				e.flushControl()
			}
		}
		return
	}
	e.proposeControl(e.log)
}

// proposeControl passes the collected batch to log, and handles its result.
func (e *Engine) proposeControl(log control.Proposer) {
	c := &e.control
	if c.gathering.count > 0 && !e.resigning {
		e.raiseMarksEarly()
	}
	c.gathering.reset()
	entry, acked, events, then := c.Take(), c.acked, c.events, c.then
	c.acked, c.events, c.then, c.releases = nil, nil, nil, false
	if !c.withReasons {
		e.log.Locked(func(s *queue.State) { c.withReasons = s.KeepsLedgers() })
		if c.withReasons && e.cfg.Term != 0 { // both need level 4, and only a replicated log accepts joined batches
			c.gathering.rider.AllowJoining()
		}
	}
	numbers := make([]uint64, len(acked))
	for i, at := range acked {
		numbers[i] = at.reportable()
	}
	entry.Propose(log, c.withReasons, func(answers []queue.Result, err error) {
		e.loop.Post(func() {
			c.Finish()
			if err != nil {
				// The batch may or may not be committed, so stop the engine. Nothing is lost, because the edges report their deliveries and
				// settlements to the next leader.
				e.loop.Fail(err)
				return
			}
			modified, answers := answers[:len(entry.Modifies)], answers[len(entry.Modifies):]
			e.committed(entry.Settlements, answers)
			e.modified(entry.Modifies, modified)
			for i, r := range entry.Requests {
				if r.Done != nil {
					r.Done(answers[len(entry.Settlements)+i])
				}
			}
			sendDeferred(events)
			for i, at := range acked {
				at.out.Send(Settled{Number: numbers[i]})
			}
			for _, f := range then {
				f()
			}
		})
	})
}

// flushUnackedReports adds a command with the new unacknowledged totals for each queue whose totals have changed. These commands come last
// in the batch, so the totals exclude messages settled in it. A delivery included in the totals is sent only after the batch commits. If
// the client then publishes, the state machine already knows that the delivered message is no longer ready.
func (e *Engine) flushUnackedReports() {
	if !e.serving || e.cfg.Frozen {
		return
	}
	for id := range e.control.toReport {
		if q := e.queues[id]; q != nil {
			q.msgs.ReportUnacked()
		}
	}
	clear(e.control.toReport)
}

// sendDeferred sends the deferred events after a commit. It skips detached edges.
func sendDeferred(events []deferred) {
	for _, d := range events {
		if d.s != nil {
			d.s.sendDeferred(d.event)
			d.s.sendHeld()
		} else if d.at.attached {
			d.at.out.Send(d.event)
		}
	}
}

// committed updates the queues after their settlements were applied.
func (e *Engine) committed(settles []control.Settlement, answers []queue.Result) {
	for i := range settles {
		s := &settles[i]
		q := e.queues[s.Queue]
		if q == nil {
			continue
		}
		q.StatsChanged() // the ledger has changed only now, and Apply does not report a removal as touching its queue
		if s.Fate == control.DeadLettered {
			if !e.control.withReasons && e.cfg.Ledger != nil { // without a reason in the command, the state machine could not count this removal, so count it here
				e.cfg.Ledger(&q.settings, s.Outcome, answers[i].Count)
			}
			if q.refresh() {
				q.Schedule()
			}
			continue
		}
		q.msgs.Committed(s, answers[i].Count)
		if q.draining() {
			q.Schedule()
		}
		if s.Fate == control.Acked || (!q.settings.DeadLetters && q.settings.Delays == "") {
			continue
		}
		if q.refresh() { // there may be new dead-lettered messages
			q.Schedule()
		}
	}
}
