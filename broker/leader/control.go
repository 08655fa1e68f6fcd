package leader

import (
	"cmp"
	"errors"
	"slices"

	"github.com/warrenmq/warren/broker/queue"
)

// controlFlights is how many control batches may be in flight at once. At that limit, new commands accumulate in
// the next batch.
const controlFlights = 2

// controlBatch collects what the leader needs to append to the log: settlements, requeues, marks, and commands
// whose result a caller waits for.
type controlBatch struct {
	settles  []settling // in the order of their first message
	index    map[settleKey]int
	requests []commandRequest
	acked    []*attachment         // whose settlements are in this batch
	events   []deferred            // sent once it is committed
	then     []func()              // done once it is committed
	toReport map[queue.ID]struct{} // queues whose unacknowledged totals must be reported to the log
	flights  [][]settling          // settlements of the batches in flight, oldest first

	modifies        []queue.Modify // of messages in settles
	annotationBytes int            // of modifies

	withReasons bool // the group keeps ledgers, so commands may say why they remove messages
}

type settleKey struct {
	queue   queue.ID
	fate    fate
	outcome queue.Counter // of dead letters
}

// settling is what became of some messages of one queue.
type settling struct {
	queue   queue.ID
	fate    fate
	outcome queue.Counter // of dead letters
	ranges  []queue.Range
	count   int
	bytes   uint64 // of bodies, as far as known
	unknown bool   // not of all of them
}

// command is how it is logged.
func (s *settling) command() queue.Command {
	bytes := s.bytes
	if s.unknown {
		bytes = queue.UnknownBytes
	}
	switch s.fate {
	case acked: // in any order; one after the other they are found faster
		s.ranges = merged(s.ranges)
		return queue.Settle{Queue: s.queue, Kind: queue.Ack, Ranges: s.ranges, Bytes: bytes}
	case rejected:
		return queue.Settle{Queue: s.queue, Kind: queue.Reject, Ranges: s.ranges, Bytes: bytes}
	case expired:
		return queue.Settle{Queue: s.queue, Kind: queue.Expire, Ranges: s.ranges, Bytes: bytes}
	case dropped:
		return queue.Settle{Queue: s.queue, Kind: queue.Drop, Ranges: s.ranges, Bytes: bytes}
	case skipped:
		return queue.Settle{Queue: s.queue, Kind: queue.Skip, Ranges: s.ranges, Bytes: bytes}
	case deleted:
		return queue.Settle{Queue: s.queue, Kind: queue.Delete, Ranges: s.ranges, Bytes: bytes}
	case moved:
		return queue.Settle{Queue: s.queue, Kind: queue.Move, Ranges: s.ranges, Bytes: bytes}
	case requeued, failed:
		return queue.Requeue{Queue: s.queue, Failed: s.fate == failed, Ranges: s.ranges}
	case interrupted:
		return queue.Interrupt{Queue: s.queue, Ranges: s.ranges}
	case deadLettered:
		return queue.DropDeadLetters{Queue: s.queue, As: s.outcome, Ranges: s.ranges}
	default:
		panic("leader: unknown settlement type") // the list above is the list of fates
	}
}

// merged sorts ranges that do not overlap, and makes one of neighbours.
func merged(rs []queue.Range) []queue.Range {
	slices.SortFunc(rs, func(a, b queue.Range) int { return cmp.Compare(a.First, b.First) })
	kept := rs[:min(1, len(rs))]
	for _, r := range rs[len(kept):] {
		if last := &kept[len(kept)-1]; last.Last+1 == r.First {
			last.Last = r.Last
		} else {
			kept = append(kept, r)
		}
	}
	return kept
}

// commandRequest is a command with the callback that receives its result.
type commandRequest struct {
	command queue.Command
	done    func(queue.Answer)
}

// deferred is an event that waits for a commit.
type deferred struct {
	at    *attachment
	event Event
	s     *sub // whose deliveries it has; nil: none
}

// send lets event follow the commit of this batch.
func (c *controlBatch) send(at *attachment, event Event) {
	c.events = append(c.events, deferred{at: at, event: event})
}

// deliver lets deliveries to s follow the commit of this batch.
func (c *controlBatch) deliver(s *sub, event Event) {
	s.deferred++
	c.events = append(c.events, deferred{s.at, event, s})
}

// settle adds one message to the batch: see Engine.end.
func (c *controlBatch) settle(id queue.ID, f fate, seq uint64, bytes int) {
	c.add(settleKey{queue: id, fate: f}, seq, bytes)
}

// endDeadLetter adds the outcome of one pending dead letter to the batch.
func (c *controlBatch) endDeadLetter(id queue.ID, number uint64, outcome queue.Counter) {
	c.add(settleKey{id, deadLettered, outcome}, number, 0)
}

func (c *controlBatch) add(key settleKey, seq uint64, bytes int) {
	if c.index == nil {
		c.index = make(map[settleKey]int)
	}
	i, ok := c.index[key]
	if !ok {
		i = len(c.settles)
		c.settles = append(c.settles, settling{queue: key.queue, fate: key.fate, outcome: key.outcome})
		c.index[key] = i
	}
	s := &c.settles[i]
	s.count++
	s.bytes += uint64(max(bytes, 0))
	s.unknown = s.unknown || bytes == unknownBytes
	s.ranges = appendSeq(s.ranges, seq)
}

// submit adds a command to the batch. done receives the result on the engine's goroutine. It is not called if the
// leadership ends first.
func (c *controlBatch) submit(command queue.Command, done func(queue.Answer)) {
	c.requests = append(c.requests, commandRequest{command, done})
}

func (c *controlBatch) empty() bool { return len(c.settles) == 0 && len(c.requests) == 0 }

// commands lists the batch: modifications, then settlements, and last the requests, so that they see the
// settlements.
func (c *controlBatch) commands() []queue.Command {
	cs := make([]queue.Command, 0, len(c.modifies)+len(c.settles)+len(c.requests))
	for _, m := range c.modifies {
		cs = append(cs, m)
	}
	for i := range c.settles {
		cs = append(cs, c.settles[i].command())
	}
	for _, a := range c.requests {
		cs = append(cs, a.command)
	}
	if !c.withReasons {
		for i := range cs {
			cs[i] = queue.WithoutReason(cs[i])
		}
	}
	return cs
}

// flushControl proposes the collected batch, unless controlFlights batches are already in flight.
func (e *Engine) flushControl() {
	c := &e.control
	if len(c.flights) >= controlFlights {
		return
	}
	e.flushUnackedReports()
	if c.empty() {
		if len(c.flights) == 0 { // nothing to wait for
			e.sendDeferred(c.events)
			e.acknowledge(c.acked)
			then := c.then
			c.events, c.acked, c.then = nil, c.acked[:0], nil
			for _, f := range then {
				f()
			}
			if !c.empty() { // they had something to ask
				e.flushControl()
			}
		}
		return
	}
	settles, requests, acked, events, then := c.settles, c.requests, c.acked, c.events, c.then
	if !c.withReasons {
		e.cfg.Log.Locked(func(s *queue.State) { c.withReasons = s.KeepsLedgers() })
	}
	commands, modifies := c.commands(), c.modifies
	c.modifies, c.annotationBytes = nil, 0
	numbers := make([]uint64, len(acked))
	for i, at := range acked {
		numbers[i] = at.number
	}
	c.settles, c.requests, c.acked, c.events, c.then, c.index = nil, nil, nil, nil, nil, nil
	c.flights = append(c.flights, settles)
	e.cfg.Log.Propose(queue.EncodeCommands(commands...), func(answers []queue.Answer, err error) {
		e.inbox.post(func() {
			c.flights = slices.Delete(c.flights, 0, 1)
			if err != nil {
				// Whether it was committed is not known; the next leader learns from
				// the edges what they hold and what they have answered.
				e.fail(err)
				return
			}
			modified, answers := answers[:len(modifies)], answers[len(modifies):]
			e.committed(settles, answers)
			e.modified(modifies, modified)
			for i, q := range requests {
				if q.done != nil {
					q.done(answers[len(settles)+i])
				}
			}
			e.sendDeferred(events)
			for i, at := range acked {
				at.out.Send(Settled{Number: numbers[i]})
			}
			for _, f := range then {
				f()
			}
		})
	})
}

// sendDeferred sends what waited for a commit to those that are still there. The commit may be old, as after a pause
// of the process: what is still to be acknowledged needs the lease once more.
func (e *Engine) sendDeferred(events []deferred) {
	for _, d := range events {
		withheld := d.s != nil && d.s.withheld
		if d.s != nil {
			d.s.deferred--
			d.s.withheld = withheld && d.s.deferred > 0
			if len(d.s.q.drains) > 0 {
				e.schedule(d.s.q)
			}
		}
		if !d.at.attached {
			continue
		}
		if d.s == nil || d.s.consumer.NoAck || (!withheld && e.cfg.Log.Leased()) {
			d.at.out.Send(d.event)
			continue
		}
		if d.at.subs[d.s.id] != d.s {
			continue // released: what it held has gone back
		}
		switch event := d.event.(type) {
		case Deliveries:
			e.withhold(d.s, event.List)
			d.s.withheld = d.s.q.groups != nil && d.s.deferred > 0
		case Got:
			e.settleDelivery(d.s.q, d.s, event.Delivery.Seq, Unseen)
			d.s.q.gets = append([]pendingGet{{s: d.s}}, d.s.q.gets...)
			e.later(d.s.q, leaseRetry)
		}
	}
}

// acknowledge tells edges that their settlements need no commit.
func (e *Engine) acknowledge(ats []*attachment) {
	for _, at := range ats {
		at.out.Send(Settled{Number: at.number})
	}
}

// committed takes note of settlements that are applied.
func (e *Engine) committed(settles []settling, answers []queue.Answer) {
	for i := range settles {
		s := &settles[i]
		q := e.queues[s.queue]
		if q == nil {
			continue
		}
		if s.fate == deadLettered {
			if !e.control.withReasons && e.cfg.Ledger != nil { // the state machine does not know the outcome
				e.cfg.Ledger(&q.settings, s.outcome, answers[i].Count)
			}
			if e.refresh(q) {
				e.schedule(q)
			}
			continue
		}
		q.leaving -= s.count
		q.allAway.Add(-int64(s.count))
		q.leavingBytes -= s.bytes
		if missing := uint64(s.count) - answers[i].Count; s.fate.returns() {
			q.settled += missing // they died of it
		} else {
			q.ended -= min(missing, q.ended) // they were settled before
		}
		if len(q.gone) > 0 {
			q.goneMost = max(q.goneMost, len(q.gone))
			for _, r := range s.ranges {
				for seq := r.First; seq <= r.Last; seq++ {
					delete(q.gone, seq)
				}
			}
			q.gone = lean(q.gone, &q.goneMost)
		}
		if q.groups != nil {
			e.releaseKeys(q, s)
		}
		switch {
		case s.fate.returns():
			q.returning -= s.count
			if q.postpones(s.fate) {
				e.postpone(q, s.ranges)
			} else {
				e.comeBack(q, s.ranges)
			}
			e.schedule(q)
		case q.hasTTL() || q.limited() || q.stalled || !q.drainDeadline.IsZero(): // something may have waited for it
			e.schedule(q)
		}
		if s.fate != acked && (q.settings.DeadLetters || q.settings.Delays != "") && e.refresh(q) {
			e.schedule(q)
		}
	}
}

// comeBack makes messages ready again, in their places, but for those whose time
// is over.
func (e *Engine) comeBack(q *queueRuntime, ranges []queue.Range) {
	if !q.prioritized() && !q.hasTTL() {
		for _, r := range ranges {
			for seq := r.First; seq <= r.Last; seq++ {
				q.putBack(seq, 0)
			}
		}
		return
	}
	now := e.cfg.Clock.Now().UnixNano()
	for _, it := range e.live(q, ranges) {
		if !it.Deadline.IsZero() && q.expiry.over(it.Seq, it.Deadline.UnixNano(), now, false) {
			e.kill(q, expired, it)
			continue
		}
		q.putBack(it.Seq, it.Priority)
	}
}

// live lists what is not settled of ranges.
func (e *Engine) live(q *queueRuntime, ranges []queue.Range) (items []queue.Item) {
	e.cfg.Log.Locked(func(st *queue.State) {
		sq := st.Queue(q.id)
		for _, r := range ranges {
			items = appendLive(items, sq, r)
		}
	})
	return items
}

// appendLive lists what is not settled of r. sq may be nil.
func appendLive(items []queue.Item, sq *queue.Queue, r queue.Range) []queue.Item {
	if sq == nil || r.First == 0 {
		return items
	}
	for it, ok := sq.After(r.First - 1); ok && it.Seq <= r.Last; it, ok = sq.After(it.Seq) {
		items = append(items, it)
	}
	return items
}

// fail ends the engine: it cannot trust its picture of the log any more.
func (e *Engine) fail(err error) {
	if !errors.Is(err, ErrNotLeading) {
		e.logger.Warn("queue group operation failed; restarting message delivery for the group", "error", err)
	}
	if e.err == nil {
		e.err = err
	}
	e.stop()
}
