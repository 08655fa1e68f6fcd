package leader

import (
	"github.com/warrenmq/warren/broker/filter"
	"github.com/warrenmq/warren/broker/queue"
)

// A reader is a subscription that is only a position: a stream's consumer, or a queue's browser. It holds nothing, so
// there are no marks, settlements or requeues, and its edge tells the next leader where to continue. Reading needs no
// lease, because every applied entry is committed.

const (
	// feedWork limits the work for one queue's readers in a pass, so that a reader that starts far back does not delay
	// the group's other queues. A delivery counts with its size, and a skipped message with the cost of examining it.
	feedWork = 256 << 10
	// feedAtOnce bounds the messages that are looked up while the state is locked.
	feedAtOnce = 64
	// skippedBytesPerStep makes the body of a skipped message count as work, because it may have been read from disk.
	skippedBytesPerStep = 4
)

// reader is the additional state of a reader that may skip messages.
type reader struct {
	filter     *filter.Filter // nil: all messages
	unreported int            // the work spent on messages that the edge does not know to be skipped
}

// begin compiles the filter of a reader and finds its first position. It does nothing for other subscriptions.
func (e *Engine) begin(s *sub) (err error) {
	q, c := s.q, &s.consumer
	if c.Start.From != 0 && !c.Browse {
		q.stream = true // a queue that a publish has created may not have its settings yet
	}
	if !q.stream && !c.Browse {
		return nil
	}
	if c.Filter != "" || c.StreamFilter != nil {
		s.reader = new(reader)
		if s.reader.filter, err = filter.Load(c.Filter, c.StreamFilter, e.cfg.Clock.Now); err != nil {
			return err
		}
	} else if c.Browse {
		s.reader = new(reader)
	}
	e.cfg.Log.Locked(func(st *queue.State) {
		sq := st.Queue(q.id)
		if sq == nil {
			return // its consumers are about to be cancelled
		}
		switch c.Start.From {
		case FromFirst:
			s.next = sq.First()
		case FromLast:
			s.next = max(sq.First(), sq.NextSeq()-1)
		case FromSeq:
			s.next = max(c.Start.Seq, 1)
		case FromTime:
			s.next = sq.Since(c.Start.At)
		default:
			s.next = sq.NextSeq()
		}
	})
	return nil
}

// feed reads for readers in turn while they have credit, and schedules q again if work is left.
func (e *Engine) feed(q *queueRuntime, readers []*sub, turn *int) {
	budget, unfinished := feedWork, false
	for n := len(readers); n > 0 && budget > 0; n-- {
		s := readers[*turn%len(readers)]
		*turn = (*turn + 1) % len(readers)
		work := e.read(q, s)
		budget -= work
		unfinished = unfinished || work >= chunkBytes
	}
	if unfinished || budget <= 0 {
		e.schedule(q)
	}
}

// read sends s its next messages, and returns how much work that was.
func (e *Engine) read(q *queueRuntime, s *sub) (work int) {
	if !s.hasCredit() || s.next >= q.next {
		return 0
	}
	var ready readiness
	if s.consumer.Browse {
		ready = e.readiness(q, e.cfg.Clock.Now())
	}
	var items [feedAtOnce]queue.Item
	var next []queue.Item
	var list []Delivery
	evaluated, skipped := 0, 0
	for work < chunkBytes && s.hasCredit() && s.next < q.next {
		if len(next) == 0 {
			if next = e.itemsAt(q, s, items[:0]); len(next) == 0 {
				break
			}
		}
		it := &next[0]
		next = next[1:]
		if s.consumer.Browse && ready.returning(it) {
			break // the commit of the requeue schedules q again
		}
		if s.consumer.Browse && !ready.has(it) {
			work += s.skip(it, filter.MessageWork)
			continue
		}
		d, ok, err := e.readItem(q, it)
		if err != nil {
			e.deliveryUnreadable(q, it.Seq, err)
			break
		}
		s.next = it.Seq + 1
		if !ok {
			continue
		}
		if r := s.reader; r != nil && r.filter != nil {
			selected, steps := r.filter.Match(&d.Message)
			evaluated++
			if !selected {
				skipped++
				work += s.skip(it, steps+len(d.Message.Body)/skippedBytesPerStep)
				continue
			}
			work += steps
		}
		if s.reader != nil {
			s.reader.unreported = 0 // the delivery tells the edge the position
		}
		if s.consumer.Messages >= 0 {
			s.messages--
		}
		s.bytes -= d.Cost()
		work += int(d.Cost())
		list = append(list, d)
	}
	e.countFiltered(q, evaluated, skipped)
	e.sendRead(s, list)
	return work
}

// skip moves s past a message that it does not get, and returns the work that it is given.
func (s *sub) skip(it *queue.Item, work int) int {
	s.next = it.Seq + 1
	s.reader.unreported += work
	return work
}

// sendRead sends a reader its deliveries. After many skipped messages it also sends the position, so that the next
// leader does not have to examine them again.
func (e *Engine) sendRead(s *sub, list []Delivery) {
	if len(list) > 0 {
		if !s.consumer.Browse {
			e.countDeliveries(s, list)
		}
		s.at.out.Send(Deliveries{Sub: s.id, List: list})
	}
	if r := s.reader; r != nil && r.unreported >= filter.PassWork {
		r.unreported = 0
		s.at.out.Send(Position{Sub: s.id, Next: s.next})
	}
}

// countFiltered counts the evaluations of consumer filters, and those among them that did not select the message.
func (e *Engine) countFiltered(q *queueRuntime, evaluated, skipped int) {
	if evaluated == 0 || e.cfg.Filters == nil {
		return
	}
	counters := &e.cfg.Filters.Queues
	if q.stream {
		counters = &e.cfg.Filters.Streams
	}
	counters.Evaluated.Add(uint64(evaluated))
	counters.Skipped.Add(uint64(skipped))
}

// itemsAt looks up what s reads next. If there is nothing, s moves to the end, unless it waits for a later position.
func (e *Engine) itemsAt(q *queueRuntime, s *sub, items []queue.Item) []queue.Item {
	n := cap(items)
	if s.consumer.Messages >= 0 && s.reader == nil {
		n = min(n, s.messages)
	}
	e.cfg.Log.Locked(func(st *queue.State) {
		sq := st.Queue(q.id)
		if sq == nil {
			return
		}
		if items = sq.List(items, s.next-1, n); len(items) == 0 {
			s.next = max(s.next, sq.NextSeq())
		}
	})
	return items
}

// readItem reads one message. ok is false if it was removed after it was looked up.
func (e *Engine) readItem(q *queueRuntime, it *queue.Item) (d Delivery, ok bool, err error) {
	m, fromDisk, err := e.readMessage(it)
	if fromDisk {
		e.countRead(q)
	}
	if err == nil {
		return Delivery{Seq: it.Seq, Redelivered: it.Returned > 0, Returned: it.Returned, Failed: it.Failed, Message: m}, true, nil
	}
	gone := true
	e.cfg.Log.Locked(func(st *queue.State) {
		if sq := st.Queue(q.id); sq != nil {
			_, live := sq.Lookup(it.Seq)
			gone = !live
		}
	})
	if gone {
		return d, false, nil
	}
	return d, false, err
}
