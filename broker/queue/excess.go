package queue

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/internal/varint"
	"github.com/warrenmq/warren/internal/xmaps"
)

// excess describes a drop-head queue that, when its group thawed, was over its length limit or had received additions without their
// removals. Such a copy can hold messages that the primary had settled, or that consumers held there. Dropping the oldest ones could then
// drop exactly those that are still unsettled. In a frozen group, the zero value marks a queue that awaits removals.
type excess struct {
	next            uint64 // the messages have lower sequence numbers
	messages, bytes uint64
}

// Excess returns the amounts by which a queue's length limits are raised. They are the queue's size when its cluster was promoted, or 0.
// They apply for as long as the queue has a message with a sequence number below next.
func (s *State) Excess(id ID) (next, messages, bytes uint64) {
	x := s.excess[id]
	return x.next, x.messages, x.bytes
}

func (q *Queue) dropsHead() bool {
	c := q.settings
	return !c.Stream && !c.Ageless && c.Overflow == DropHead && (c.MaxLength.Set || c.MaxLengthBytes.Set)
}

// awaitRemovals records, from level 6, whether a copy has messages that no removals have covered yet.
func (s *State) awaitRemovals(q *Queue, awaits bool) {
	if !awaits {
		delete(s.excess, q.id)
	} else if s.level >= level.Sixth && q.dropsHead() {
		xmaps.Put(&s.excess, q.id, excess{})
	}
}

// noteExcess runs when a group thaws, from level 6. It needs no copy-on-write, because a snapshot has the result in its head.
func (s *State) noteExcess() {
	before := s.excess
	s.excess = nil
	above := func(size uint64, l Limit) bool { return l.Set && size > uint64(max(l.N, 0)) }
	for _, q := range s.holding {
		x, noted := before[q.id]
		awaits := noted && x.next == 0
		if q.dropsHead() && (awaits || above(q.messages, q.settings.MaxLength) || above(q.bytes, q.settings.MaxLengthBytes)) {
			xmaps.Put(&s.excess, q.id, excess{next: q.next, messages: q.messages, bytes: q.bytes})
		}
	}
}

// appendExcess appends: queues uv, and by queue ID: ID uv, next uv, messages uv, bytes uv.
func (s *State) appendExcess(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(s.excess)))
	for _, id := range slices.Sorted(maps.Keys(s.excess)) {
		x := s.excess[id]
		dst = varint.AppendUvarints(dst, uint64(id), x.next, x.messages, x.bytes)
	}
	return dst
}

func (s *State) restoreExcess(r *reader) {
	id := ID(0)
	for range r.Count(4) {
		id = r.idAfter(id)
		xmaps.Put(&s.excess, id, excess{next: r.Uvarint(), messages: r.Uvarint(), bytes: r.Uvarint()})
	}
}
