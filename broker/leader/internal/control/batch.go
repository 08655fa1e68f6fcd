// Package control batches a leader's commands, so that many commands share one log entry. The engine's components add to the Batch, but
// only the engine proposes it.
package control

import (
	"slices"

	"github.com/warrenmq/warren/broker/leader/internal/seqs"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/xmaps"
)

// Batch collects the next log entry, and remembers the settlements of the entries in flight.
type Batch struct {
	next            Entry
	index           map[settleKey]int // positions in next.Settlements
	messages        int               // number of messages in next.Settlements
	annotationBytes int               // total size of the annotations in next.Modifies
	flights         [][]Settlement    // the settlements of each entry in flight, oldest entry first
}

// Entry is the content of one log entry.
type Entry struct {
	Modifies    []queue.Modify
	Settlements []Settlement // ordered by when each settlement got its first message
	Requests    []Request
}

// Request is a command with an optional callback for its result.
type Request struct {
	Command queue.Command
	Done    func(queue.Result)
}

type settleKey struct {
	queue   queue.ID
	fate    Fate
	outcome queue.Counter
}

// Settle adds the outcome of one message.
func (c *Batch) Settle(id queue.ID, f Fate, seq uint64, bytes int) {
	c.add(settleKey{queue: id, fate: f}, seq, bytes)
}

// EndDeadLetter adds the outcome of one pending dead letter to the batch.
func (c *Batch) EndDeadLetter(id queue.ID, number uint64, outcome queue.Counter) {
	c.add(settleKey{id, DeadLettered, outcome}, number, 0)
}

func (c *Batch) add(key settleKey, seq uint64, bytes int) {
	i, ok := c.index[key]
	if !ok {
		i = len(c.next.Settlements)
		c.next.Settlements = append(c.next.Settlements, Settlement{Queue: key.queue, Fate: key.fate, Outcome: key.outcome})
		xmaps.Put(&c.index, key, i)
	}
	s := &c.next.Settlements[i]
	c.messages++
	s.Count++
	s.Bytes += uint64(max(bytes, 0))
	s.unknown = s.unknown || bytes == UnknownBytes
	s.Ranges = seqs.Append(s.Ranges, seq)
}

// Submit adds a command to the batch. The callback gets the result on the engine's goroutine, unless leadership is lost first.
func (c *Batch) Submit(command queue.Command, done func(queue.Result)) {
	c.next.Requests = append(c.next.Requests, Request{command, done})
}

// Modify adds m to the batch. If its annotations exceed a size limit, Modify adds m without them and returns false.
func (c *Batch) Modify(m queue.Modify) bool {
	// Annotations are limited per message, and also per batch to bound the size of the log entry.
	n := len(m.Annotations)
	fits := n <= queue.MaxAnnotationBytes && c.annotationBytes+n <= 4*queue.MaxQueueAnnotationBytes
	if !fits {
		m.Annotations = nil
	}
	c.annotationBytes += len(m.Annotations)
	c.next.Modifies = append(c.next.Modifies, m)
	return fits
}

// Capture runs f and returns the settlements added by f. These settlements are not kept in the batch.
func (c *Batch) Capture(f func()) []Settlement {
	unproposed, index, messages := c.next.Settlements, c.index, c.messages
	c.next.Settlements, c.index = nil, nil
	f()
	captured := c.next.Settlements
	c.next.Settlements, c.index, c.messages = unproposed, index, messages
	return captured
}

// Empty reports whether there is nothing to propose.
func (c *Batch) Empty() bool { return len(c.next.Settlements) == 0 && len(c.next.Requests) == 0 }

// Size returns the number of settled messages and requests in the batch.
func (c *Batch) Size() int { return c.messages + len(c.next.Requests) }

// Unproposed lists the settlements in the batch. The caller must not change them.
func (c *Batch) Unproposed() []Settlement { return c.next.Settlements }

// Take returns the collected entry and empties the batch. The entry counts as in flight until Finish is called.
func (c *Batch) Take() Entry {
	entry := c.next
	*c = Batch{flights: append(c.flights, entry.Settlements)}
	return entry
}

// Finish records that the oldest entry in flight has a result.
func (c *Batch) Finish() { c.flights = slices.Delete(c.flights, 0, 1) }

// InFlight returns the number of entries in flight.
func (c *Batch) InFlight() int { return len(c.flights) }

// Proposed lists the settlements in flight.
func (c *Batch) Proposed() []Settlement { return slices.Concat(c.flights...) }

// Uncommitted lists all uncommitted settlements, whether or not they have been proposed.
func (c *Batch) Uncommitted() []Settlement { return append(c.Proposed(), c.next.Settlements...) }

// Commands returns the modifications, then the settlements, then the requests, so that requests see the settlements'
// effects. If withReasons is set, commands may include the reason for removing a message.
func (e Entry) Commands(withReasons bool) []queue.Command {
	cs := make([]queue.Command, 0, len(e.Modifies)+len(e.Settlements)+len(e.Requests))
	for _, m := range e.Modifies {
		cs = append(cs, m)
	}
	for i := range e.Settlements {
		cs = append(cs, e.Settlements[i].command())
	}
	for _, a := range e.Requests {
		cs = append(cs, a.Command)
	}
	if !withReasons {
		for i := range cs {
			cs[i] = queue.WithoutReason(cs[i])
		}
	}
	return cs
}
