package queue

import (
	"encoding/binary"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/internal/varint"
	"github.com/warrenmq/warren/internal/xmaps"
)

// promotedPosition has the numbers of a Position.
type promotedPosition struct{ next, scheduled, deadLetter uint64 }

// PromotedPosition returns the numbers that the queue had at the latest forced promotion. Messages with higher numbers in the old primary
// were never copied. It returns false if the queue is newer, or if the group has become a copy again. From level 7, the position is zero if
// the queue may have lost copied messages, because the old primary then has their last copy.
func (q *Queue) PromotedPosition() (Position, bool) {
	if q.promoted == nil {
		return Position{}, false
	}
	return Position{Next: q.promoted.next, Scheduled: q.promoted.scheduled, DeadLetter: q.promoted.deadLetter}, true
}

// promote applies a forced promotion in O(queues). The old primary may have delivered any message, and may have used the numbers that
// come next. If the group thaws late, it may have a queue that was created after the promotion. That queue has refused all messages, so
// its position says that nothing was copied.
func (s *State) promote(damaged bool) {
	s.promoted = true
	clear(s.claims) // the stamp of a stale claim could make a queue drop the message
	for _, id := range s.ids() {
		s.on(id, func(q *Queue) uint64 {
			if s.freeze.Frozen && q.next == 1 { // a standby again, whose queues must get the numbers of their source
				return 0
			}
			q.promoted = &promotedPosition{next: q.next, deadLetter: q.died}
			if q.Published() == 0 && s.level >= level.Seventh { // only a forced recovery can have raised its number
				q.promoted.next = 1
			}
			if q.schedule != nil {
				q.promoted.scheduled = q.schedule.last
			}
			if s.level >= level.Seventh { // their connections have ended, so a fail-back may raise their publishing IDs
				q.streamOrEmpty().publishers.Undeclare()
			}
			if damaged {
				s.voidPromoted(q)
			}
			q.mark = max(q.mark, q.next-1)
			q.moveToEpoch(q.nextEpoch())
			return 0
		})
	}
}

// voidPromoted withdraws the claim that a queue has received any message of the old primary.
func (s *State) voidPromoted(q *Queue) {
	if q.promoted != nil && s.level >= level.Seventh {
		q.promoted = new(promotedPosition)
	}
	q.restored.NoteLoss(s.level >= level.Seventh)
}

// clearPromoted needs no copy-on-write, because a snapshot has the positions in its head.
func (s *State) clearPromoted() {
	if !s.promoted {
		return
	}
	s.promoted = false
	for _, q := range s.queues {
		q.promoted = nil
	}
}

// appendPromoted appends: count uv, and by queue ID: ID uv, next uv, scheduled uv, dead letter uv.
func (s *State) appendPromoted(dst []byte) []byte {
	var list []byte
	count := uint64(0)
	if s.promoted {
		for _, id := range s.ids() {
			if p := s.queues[id].promoted; p != nil {
				list = varint.AppendUvarints(list, uint64(id), p.next, p.scheduled, p.deadLetter)
				count++
			}
		}
	}
	return append(binary.AppendUvarint(dst, count), list...)
}

func (r *reader) readPromoted() {
	before := ID(0)
	for range r.Count(4) {
		id := r.idAfter(before)
		xmaps.Put(&r.promoted, id, &promotedPosition{next: r.Uvarint(), scheduled: r.Uvarint(), deadLetter: r.Uvarint()})
		before = id
	}
}

// attachPromoted gives the queues of a restored state their positions.
func (s *State) attachPromoted(positions map[ID]*promotedPosition) error {
	for id, p := range positions {
		q := s.queues[id]
		if q == nil {
			return malformed("promoted position of a missing queue")
		}
		q.promoted, s.promoted = p, true
	}
	return nil
}
