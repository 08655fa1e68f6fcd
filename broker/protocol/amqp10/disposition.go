package amqp10

import (
	"context"

	"github.com/warrenmq/warren/broker/core/unacked"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire10"
)

// maxKeptSettlements is the maximum capacity of a scratch slice kept for reuse.
const maxKeptSettlements = 1024

// settleScratch holds the deliveries of one disposition.
type settleScratch struct {
	links []*link
	tags  []uint64
	ids   []uint64
}

// disposition passes the client's outcome to each delivery's link. It ignores unknown delivery IDs, which may belong to a recently detached
// link.
func (s *session) disposition(ctx context.Context, d *wire10.Disposition) error {
	first, last, state := d.First, d.Last.Or(d.First), d.State
	if int32(last-first) < 0 {
		return sessionErrorf(wire10.InvalidField, "disposition has last (%d) before first (%d)", last, first)
	}
	if _, received := state.(wire10.Received); received && d.Role == wire10.Receiver && !d.Settled {
		s.extendTimeouts(first, last)
	}
	if !isTerminal(state) {
		if _, transactional := state.(wire10.TransactionalState); !d.Settled {
			return nil
		} else if !transactional {
			state = nil
		}
	}
	if d.Role == wire10.Sender { // this disposition refers to messages that the client published; the server settles those first, so ignore it
		return nil
	}
	if s.takeUnsettled(first, last) {
		s.transactions.refuse(state)
	}
	links, tags := s.settling.links, s.settling.tags
	for len(links) > 0 {
		l, n := links[0], 1
		for n < len(links) && links[n] == l {
			n++
		}
		if !l.detached {
			if err := l.sender.settle(ctx, tags[:n], state); err != nil {
				l.fail(ctx, err)
			}
		}
		links, tags = links[n:], tags[n:]
	}
	if !d.Settled {
		s.answerDisposition(state)
	}
	clear(s.settling.links)
	if cap(s.settling.links) > maxKeptSettlements {
		s.settling = settleScratch{}
	}
	return nil
}

// answerDisposition sends a settled disposition for the deliveries in s.settling. It skips the deliveries of detached links, because those
// deliveries were requeued.
func (s *session) answerDisposition(state wire10.DeliveryState) {
	var applied []queue.Range
	for i, l := range s.settling.links {
		if !l.detached {
			applied = unacked.AppendSeq(applied, s.settling.ids[i])
		}
	}
	if len(applied) == 0 {
		return
	}
	s.c.client.Flush() // forward the settlements first: the client may next use the queue from another connection
	state = s.c.echo(state)
	if len(applied) > 1 {
		state = withoutDetails(state) // drop the outcome's error and annotations; repeating them for every range could produce thousands of large frames
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range applied {
		s.encodeDispositionLocked(wire10.Sender, uint32(r.First), uint32(r.Last), state)
	}
	s.scheduleLocked()
}

// withoutDetails removes the error and the annotations from an outcome.
func withoutDetails(state wire10.DeliveryState) wire10.DeliveryState {
	switch state := state.(type) {
	case wire10.Rejected:
		return wire10.Rejected{}
	case wire10.Modified:
		state.MessageAnnotations = nil
		return state
	case wire10.TransactionalState:
		state.Outcome = withoutDetails(state.Outcome)
		return state
	case wire10.Declared:
		return nil
	}
	return state
}

// echo chooses the delivery state for the response to an unsettled disposition. It repeats the client's state if that fits in a frame.
func (c *conn) echo(state wire10.DeliveryState) wire10.DeliveryState {
	if len(state.Append(nil))+errorOverhead <= int(c.frameMax) {
		return state
	}
	return nil
}

func isTerminal(state wire10.DeliveryState) bool {
	switch state := state.(type) {
	case nil, wire10.Received:
		return false
	case wire10.TransactionalState:
		return isTerminal(state.Outcome)
	}
	return true
}

// unwrap converts a 32-bit delivery ID to the latest full ID that matches it. The caller holds s.mu.
func (s *session) unwrap(id uint32) uint64 { return s.deliveries - uint64(uint32(s.deliveries)-id) }

// takeUnsettled moves a range of deliveries to s.settling. Its cost is bounded by the number of unsettled deliveries, even for a huge
// range. It reports whether the range may include a delivery already requeued by a detach or a consumer timeout.
func (s *session) takeUnsettled(first, last uint32) (revoked bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := &s.settling
	out.links, out.tags, out.ids = out.links[:0], out.tags[:0], out.ids[:0]
	take := func(id uint64) {
		if e, ok := s.unsettled.Take(id); ok {
			out.links, out.tags, out.ids = append(out.links, e.Owner), append(out.tags, e.Seq), append(out.ids, id)
		}
	}
	width := last - first
	if int64(width) < int64(s.unsettled.Len()) {
		for i := range width + 1 {
			take(s.unwrap(first + i))
		}
	} else {
		var ids []uint64
		for e := range s.unsettled.All() {
			if uint32(e.Tag)-first <= width {
				ids = append(ids, e.Tag)
			}
		}
		for _, id := range ids {
			take(id)
		}
	}
	return int64(len(out.tags)) <= int64(width) && s.unwrap(first) < s.revokedEnd
}

// takeUnsettledLocked removes the link's unsettled deliveries, and returns their delivery IDs and tags.
func (l *link) takeUnsettledLocked() (ids []queue.Range, tags []uint64) {
	list := &l.s.unsettled
	for e := range list.All() {
		if e.Owner == l {
			ids, tags = unacked.AppendSeq(ids, e.Tag), append(tags, e.Seq)
		}
	}
	for _, r := range ids {
		for id := r.First; id <= r.Last; id++ {
			list.Take(id)
		}
		l.s.revokedEnd = max(l.s.revokedEnd, r.Last+1)
	}
	return ids, tags
}

// settleSent settles all of the link's unsettled deliveries from the server's side, and returns their tags. Any
// goroutine may call it.
func (l *link) settleSent(state wire10.DeliveryState) (tags []uint64) {
	s := l.s
	s.mu.Lock()
	defer s.mu.Unlock()
	ids, tags := l.takeUnsettledLocked()
	for _, r := range ids {
		s.encodeDispositionLocked(wire10.Sender, uint32(r.First), uint32(r.Last), state)
		s.scheduleLocked()
	}
	return tags
}
