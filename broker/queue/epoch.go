package queue

import (
	"maps"
	"slices"
)

const (
	// epochShift is where a sequence number says in which life of its group a message came. No life is
	// long enough to fill what is below, and what a leader orders messages by has room for maxLife.
	epochShift = 44
	maxEpoch   = 1<<12 - 1
)

// enterEpoch lets a queue go on in another life, whose settings follow if nothing is left of it.
func (s *State) enterEpoch(c Renew) Answer {
	q, _ := s.made(c.Queue)
	q.next = max(q.next, c.Life<<epochShift|withoutEpoch(q.next))
	s.touch(q)
	return Answer{Status: Applied}
}

// withoutEpoch is a sequence number without its life.
func withoutEpoch(seq uint64) uint64 { return seq & (1<<epochShift - 1) }

// Published counts the messages that ever came, as far as the group remembers.
func (q *Queue) Published() uint64 { return withoutEpoch(q.next) - 1 }

// Settling lists the commands that finish with what is left of some messages: of lost entries, by their
// indexes, with these ordinals, ascending; nil are all.
func (s *State) Settling(lost map[uint64][]uint32) (cs []Command) {
	of := func(l *list) (ranges []Range) {
		for n := range l.chunks {
			c := l.at(n)
			for i := range c.runs {
				r := &c.runs[i]
				ordinals, found := lost[r.index]
				switch {
				case !found:
				case ordinals == nil:
					ranges = append(ranges, Range{r.first, r.last()})
				default:
					for _, o := range ordinals {
						if o >= r.ordinal && o-r.ordinal < r.count {
							seq := r.first + uint64(o-r.ordinal)
							ranges = append(ranges, Range{seq, seq})
						}
					}
				}
			}
		}
		return ranges
	}
	for _, id := range slices.Sorted(maps.Keys(s.queues)) {
		q := s.queues[id]
		if live := of(&q.list); len(live) > 0 {
			cs = append(cs, Settle{Queue: id, Kind: Ack, Ranges: live, Bytes: UnknownBytes})
		}
		if dead := of(&q.dead); len(dead) > 0 {
			cs = append(cs, DeadLettered{Queue: id, Ranges: dead})
		}
	}
	return cs
}
