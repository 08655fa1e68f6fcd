package dispatch

import (
	"time"

	"github.com/warrenmq/warren/broker/filter"
	"github.com/warrenmq/warren/broker/leader/internal/seqs"
	"github.com/warrenmq/warren/broker/leader/internal/tracker"
	"github.com/warrenmq/warren/broker/queue"
)

// A reader is a stream consumer or a queue browser. Its only state is a position. It holds no messages, so it needs no marks, settlements
// or requeues. After a failover, the edge reports the position to the new leader. Reading needs no Raft lease, because even a deposed
// leader reads only committed messages. From level 4, new stream consumers are direct: their edge reads the messages, and the engine only
// records their position.
//
// Browsers are served after dispatch and expiry, and only after a takeover, when the unacknowledged messages are known. A browser waits at
// a message whose requeue is in flight.

const (
	// feedWork limits the work for one queue's readers in a pass, so that a lagging reader does not delay the group's other queues. A
	// delivery is charged its size in bytes. A skipped message is charged the work of examining it.
	feedWork = 256 << 10
	// feedAtOnce is the maximum number of messages looked up at once under the state's lock.
	feedAtOnce = 64
	// skippedBytesPerStep is how many body bytes of a skipped message count as one step of work. Even a skipped body may be read from disk.
	skippedBytesPerStep = 4
	openerTime          = time.Second
)

// reader is the state of a stream consumer or queue browser.
type reader struct {
	position   uint64         // the sequence number to read next
	filter     *filter.Filter // nil: all messages
	unreported int            // work spent on skipped messages since the last position report to the edge
}

// Position returns the next sequence number of a stream consumer or browser, or 0 for other consumers.
func (r *reader) Position() uint64 { return r.position }

// SetPosition records the position that the edge of a direct consumer has reported.
func (r *reader) SetPosition(next uint64) { r.position = next }

// unread counts the sequence numbers from the position of c to the end of the queue.
func (q *Queue) unread(c *Consumer) uint64 { return seqs.Minus(q.msgs.Next(), c.position) }

// openReader compiles the filter of a reader and finds its first position.
func (q *Queue) openReader(c *Consumer) (err error) {
	if c.Filter != "" || c.StreamFilter != nil {
		c.filter, err = filter.Load(c.Filter, c.StreamFilter, q.env.Now)
		if err != nil {
			return err
		}
	}
	q.env.Store.With(q.id, func(sq *queue.Queue) {
		c.position = sq.NextSeq()
		if c.Start != nil {
			c.position = c.Start(sq)
		}
	})
	return nil
}

// ServeBrowsers makes one pass for the browsers. They are served even while the queue is paused.
func (q *Queue) ServeBrowsers() {
	q.feed(len(q.browsers), func() *Consumer {
		c := q.browsers[q.browserTurn%len(q.browsers)]
		q.browserTurn = (q.browserTurn + 1) % len(q.browsers)
		return c
	})
}

// feed delivers to n stream consumers or browsers, round robin, while they have credit. It reschedules q if work remains.
func (q *Queue) feed(n int, next func() *Consumer) {
	budget, each, unfinished := feedWork/q.scanParts, chunkBytes/q.scanParts, false
	for ; n > 0 && budget > 0; n-- {
		c := next()
		work := q.read(c, each)
		if c.filter != nil || c.Browse { // credit does not limit the messages that it skips
			q.env.Shared.ChargeScan(work/filter.MessageWork, 0)
		}
		budget -= work
		unfinished = unfinished || work >= each
	}
	if unfinished || budget <= 0 {
		q.host.Continue()
	}
}

// read sends c its next messages until the work reaches limit, and returns the amount of work done.
func (q *Queue) read(c *Consumer, limit int) (work int) {
	if !c.HasCredit() || c.position >= q.msgs.Next() {
		return 0
	}
	var ready tracker.ReadySet
	if c.Browse {
		ready = q.msgs.ReadySet()
	}
	var items [feedAtOnce]queue.Item
	var next []queue.Item
	evaluated, skipped := 0, 0
	for work < limit && c.HasCredit() && c.position < q.msgs.Next() {
		if len(next) == 0 {
			next = q.itemsAt(c, items[:0])
			if len(next) == 0 {
				break
			}
		}
		it := &next[0]
		next = next[1:]
		if c.Browse && q.msgs.IsReturning(it.Seq) {
			break // wait for this message's requeue to commit; the commit schedules another pass
		}
		if c.Browse && !ready.Has(it) {
			work += c.skip(it, filter.MessageWork)
			continue
		}
		readable := q.mayRead(c, it)
		if !readable {
			break
		}
		d, ok, err := q.readItem(it)
		if err != nil {
			q.host.Unreadable(it.Seq, err)
			break
		}
		c.position = it.Seq + 1
		if !ok {
			continue
		}
		var entry queue.StreamEntry
		if d.Message.Extensions.StreamEntry(&entry) {
			d.Message = q.open(d.Message)
		}
		if c.filter != nil {
			selected, steps := c.filter.MatchEntry(&d.Message, entry.Filter)
			evaluated++
			if !selected {
				skipped++
				work += c.skip(it, steps+len(d.Message.Body)/skippedBytesPerStep)
				continue
			}
			work += steps
		}
		admitted := q.admit(c, it, &d.Message)
		if !admitted {
			c.position = it.Seq
			break
		}
		c.unreported = 0 // no separate position report is needed, because the edge learns the position from this delivery
		work += c.charge(&d.Message)
		c.Sink.Append(d, 0)
	}
	q.countFiltered(evaluated, skipped)
	c.space = nil
	c.sendRead()
	return work
}

// skip moves c past a message without delivering it. It adds work, the cost of examining the message, to c.unreported and returns work.
func (c *Consumer) skip(it *queue.Item, work int) int {
	c.position = it.Seq + 1
	c.unreported += work
	return work
}

// sendRead sends a reader its deliveries. After many skipped messages, it also sends the reader's position. The edge resumes from that
// position after a failover, so the next leader does not reexamine the skipped messages.
func (c *Consumer) sendRead() {
	var position uint64
	if c.unreported >= filter.PassWork {
		c.unreported, position = 0, c.position
	}
	c.Sink.SendRead(position)
}

// countFiltered records the numbers of messages evaluated and skipped by consumer filters.
func (q *Queue) countFiltered(evaluated, skipped int) {
	if evaluated == 0 || q.env.Filters == nil {
		return
	}
	counters := &q.env.Filters.Queues
	if q.Traits().KeepsMessages {
		counters = &q.env.Filters.Streams
	}
	counters.Evaluated.Add(uint64(evaluated))
	counters.Skipped.Add(uint64(skipped))
}

// itemsAt looks up the next messages for c. If there are none, it advances c to the end of the queue, unless c's
// position is already past the end.
func (q *Queue) itemsAt(c *Consumer, items []queue.Item) []queue.Item {
	n := cap(items)
	if c.Counted && c.filter == nil && !c.Browse { // nothing is skipped, so look up only as many messages as the credit allows
		n = min(n, c.Messages)
	}
	q.env.Store.With(q.id, func(sq *queue.Queue) {
		items = sq.List(items, c.position-1, n)
		if len(items) == 0 {
			c.position = max(c.position, sq.NextSeq())
		}
	})
	return items
}

// open converts an entry of the stream protocol. The engine keeps one decompressed sub-batch, for up to openerTime after its last use.
func (q *Queue) open(m queue.Message) queue.Message {
	env := q.env
	env.opener.Open(&m, q.settings.Name)
	if env.openerTimer.Do == nil {
		env.openerTimer.Do = env.opener.Release
	}
	env.Loop.At(&env.openerTimer, time.Now().Add(openerTime))
	return m
}

// readItem reads one message. ok is false if the message was removed after the lookup.
func (q *Queue) readItem(it *queue.Item) (d Delivery, ok bool, err error) {
	m, fromDisk, err := q.env.Store.Message(it)
	if fromDisk {
		q.host.CountRead()
	}
	if err == nil {
		return Delivery{Seq: it.Seq, Redelivered: it.Returned > 0, Returned: it.Returned, Failed: it.Failed, Message: m}, true, nil
	}
	if _, live := q.env.Store.Lookup(q.id, it.Seq); !live {
		return d, false, nil
	}
	return d, false, err
}
