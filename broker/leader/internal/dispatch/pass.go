package dispatch

import "slices"

// chunkBytes is the approximate size of one event with deliveries.
const chunkBytes = 128 << 10

// Serve makes one pass over the queue, batching each consumer's deliveries into a few large events. If a waiting consumer cannot be given
// the ready messages yet, Serve leaves tracker.Queue.Stalled set, which protects them from length limits and short TTLs.
func (q *Queue) Serve() {
	q.msgs.Stalled, q.awaitsEdge, q.foundEmpty = false, false, false
	if q.scanParts = 1; !q.env.Shared.HasSteps() {
		q.scanParts = scarceScanParts
	}
	q.dispatcher.prepare()
	if q.settings.Paused {
		q.servePaused()
		return
	}
	q.scanLag.beginPass()
	q.limit.beginPass()
	q.dispatcher.serve()
	q.awaitToken()
	for _, c := range q.env.round {
		c.inRound, c.unsent, c.space = false, 0, nil
		c.Sink.Send()
	}
	clear(q.env.round)
	q.env.round = q.env.round[:0]
}

// servePaused makes the pass over a paused queue: consumers get nothing, and basic.get finds the queue empty. TTLs and length limits apply
// as if the queue had no consumers.
func (q *Queue) servePaused() {
	for _, g := range q.gets {
		if g.c.Attached() { // a detached edge repeats its request after reattaching
			g.c.Sink.SendEmpty()
		}
	}
	q.gets = nil
	q.limit.beginPass() // no get waits for its turn any longer
}

// ClientWaits reports whether a basic.get or a consumer with credit waits for a message.
func (q *Queue) ClientWaits() bool {
	return len(q.gets) > 0 || q.consumers.pick() != nil
}

// beginDelivery reports whether a pass may deliver: a consumer or basic.get is waiting, the dispatcher has not set blocked, and
// Host.MayDeliver agrees. If a client is waiting, beginDelivery also sets the tracker's Stalled flag until serveGets succeeds. That keeps
// TTLs and length limits from removing messages that the client is about to receive.
func (q *Queue) beginDelivery(blocked bool) bool {
	if !q.ClientWaits() {
		return false
	}
	q.msgs.Stalled = true
	if q.closing != nil && q.closing.Unacked() > 0 { // see AwaitRequeue
		return false
	}
	return !blocked && q.host.MayDeliver()
}

// reserved reports whether the committed delivery mark (see tracker.Mark) allows delivering seq. If not, a later pass tries again.
func (q *Queue) reserved(seq uint64) bool {
	q.host.Reserve(seq)
	if !q.msgs.Mark.Covers(seq) {
		q.msgs.Stalled = true
		return false
	}
	return true
}

// enlist charges c's credit for d and adds d to the next event for c's edge. It returns false if the Raft lease was lost.
func (q *Queue) enlist(c *Consumer, d *Delivery) bool {
	if !c.inRound {
		c.inRound = true
		q.env.round = append(q.env.round, c)
	}
	q.limit.take(false)
	size, more := c.charge(&d.Message), 0
	if c.unsent == 0 {
		more = q.expectedAfter(c, size)
	}
	c.Sink.Append(*d, more)
	c.unsent += size
	if c.unsent < chunkBytes {
		return true
	}
	c.unsent = 0
	return c.Sink.Send()
}

// expectedAfter estimates how many more deliveries of the given size will be added to c's next event.
// The estimate is used only to preallocate the event's slice.
func (q *Queue) expectedAfter(c *Consumer, size int) int {
	ready := q.dispatcher.backlog(c)
	n := int(min(ready/uint64(q.consumers.len), uint64(min(max(c.Bytes, 0), chunkBytes))/uint64(size)+1))
	if q.limit != nil {
		n = min(n, int(q.limit.tokens))
	}
	if most := int(q.settings.MaxUnacked); most > 0 && !c.NoAck {
		n = min(n, max(most-q.msgs.DeliveredCount(), 0))
	}
	if c.Counted {
		n = min(n, c.Messages)
	}
	return n
}

// pendingGet is a basic.get that waits for its response.
type pendingGet struct {
	c     *Consumer
	noAck bool
}

// Get queues a basic.get for the next pass.
func (q *Queue) Get(c *Consumer, noAck bool) { q.gets = append(q.gets, pendingGet{c, noAck}) }

// RetryGet retries a basic.get whose response went unsent because the Raft lease was lost. It goes ahead of all other pending gets.
func (q *Queue) RetryGet(c *Consumer) { q.gets = slices.Insert(q.gets, 0, pendingGet{c: c}) }

// serveGets responds to the pending basic.get requests. It returns false if they must keep waiting.
func (q *Queue) serveGets() bool {
	var short []pendingGet // these gets wait for memory or for their turn, and do not delay the others
	defer func() { q.gets = slices.Insert(q.gets, 0, short...) }()
	for ; len(q.gets) > 0; q.gets = q.gets[1:] {
		g := q.gets[0]
		if !g.c.Attached() {
			continue // the edge is detached, and repeats the get when it reattaches
		}
		if q.AtUnackedLimit() {
			g.c.Sink.SendEmpty()
			continue
		}
		if g.c.memory == MemoryShort {
			short = append(short, g)
			continue
		}
		if !q.limit.allowsGet() {
			if q.msgs.ReadyCount() > 0 && q.limit.hasTokenBy(g.c.GetDeadline) {
				q.limit.getsWait = true
				short = append(short, g)
			} else {
				g.c.Sink.SendEmpty()
			}
			continue
		}
		d, result := q.dispatcher.get(g.c)
		switch {
		case result == tryAgain:
			return false
		case result == found:
			q.limit.take(true)
			if !g.c.Sink.SendGot(d, g.noAck) {
				return false
			}
		case q.msgs.Mark.Raising() && q.msgs.ReadyCount() > 0:
			return false // do not report an empty queue: a ready message is waiting for the mark to commit
		default:
			g.c.Sink.SendEmpty()
		}
	}
	q.msgs.Stalled = false
	return true
}

// Exhausted reports whether the last pass delivered all messages currently available to c.
func (q *Queue) Exhausted(c *Consumer) bool {
	switch {
	case c.Counted && c.Messages <= 0, c.standby, c.Full():
		return true
	case c.Browse:
		return q.unread(c) == 0
	case q.AtUnackedLimit():
		return true
	}
	if c.memory != MemoryReady || q.awaitsEdge {
		return q.settings.Paused
	}
	return q.settings.Paused || q.limit.wasReached() || q.dispatcher.caughtUp(c)
}

// Available returns an upper bound on the number of ready messages that c can still receive.
func (q *Queue) Available(c *Consumer) uint64 {
	if c.Browse || q.Traits().KeepsMessages {
		return min(q.msgs.ReadyCount(), q.unread(c))
	}
	return q.msgs.ReadyCount()
}
