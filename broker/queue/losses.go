package queue

import (
	"encoding/binary"
	"iter"
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue/internal/adjacent"
	"github.com/warrenmq/warren/internal/xmaps"
)

// maxLostRanges limits the ranges of one list. Beyond it, neighbors are joined, so a copy also keeps the settled messages between them.
const maxLostRanges = 4096

// losses records, from level 6, which messages a queue has lost because no replica could read them. A standby's copy may be the last one,
// so a Recording does not pass these removals on. The slices are never modified in place.
type losses struct {
	// ranges has the lost numbers of each list, ascending and not adjacent. A stream has none for its queued messages.
	ranges [listKinds][]Range
	// retainedFrom is where a stream would start if only retention had removed messages, or 0 for other queues.
	retainedFrom uint64
}

// MarkLost says that the next command of its entry removes messages of the queue that no replica can read, whatever reason that command
// gives to the ledger.
type MarkLost struct{ Queue ID }

func (MarkLost) command() {}

// Level returns the lowest level that supports the command.
func (MarkLost) Level() uint64 { return level.Sixth }

// LostQueues returns the number of queues that have lost messages which a standby would keep.
func (s *State) LostQueues() (n int) {
	for id := range s.losses {
		if HasLost(s, id) {
			n++
		}
	}
	return n
}

// HasLost reports whether State.LostQueues counts a queue.
func HasLost(s *State, id ID) bool {
	q, l := s.queues[id], s.losses[id]
	return q != nil && (q.retainedFrom(l) < q.First() || len(slices.Concat(l.ranges[:]...)) > 0 || q.hasGap(l))
}

// hasGap reports whether a stream that has lost messages still lacks some after its first one.
func (q *Queue) hasGap(l losses) bool {
	return l.retainedFrom > 0 && q.Messages() < Distance(q.First(), q.next)
}

// lossIn returns the queue from which a command removes messages that no replica can read any more, or 0.
func lossIn(c Command) ID {
	switch c := c.(type) {
	case Settle:
		if c.Kind == Corrupt || c.Kind == lostInRecovery {
			return c.Queue
		}
	case DropScheduled:
		if c.As == DiscardedCorrupt || c.As == DiscardedInRecovery {
			return c.Queue
		}
	case DropDeadLetters:
		if c.As == DeadLetterCorrupt || c.As == DeadLetterInRecovery {
			return c.Queue
		}
	case LoseSegment:
		return c.Queue
	case GiveUpSegment:
		return c.Queue
	}
	return 0
}

// applyRecordingLosses applies the last of some commands, and records the messages that are lost with it.
func (s *State) applyRecordingLosses(m moment, commands ...Command) Result {
	c := commands[len(commands)-1]
	id := lossIn(c)
	if marker, marked := commands[max(len(commands)-2, 0)].(MarkLost); marked {
		id = marker.Queue
	}
	if id == 0 || s.level < level.Sixth || s.queues[id] == nil {
		return s.apply(m, c)
	}
	q, l := s.queues[id], s.losses[id]
	first, before := q.retainedFrom(l), q.liveNumbers()
	var former []Range // a copy may have a dead letter's message under its former sequence number
	if drop, is := c.(DropDeadLetters); is {
		for _, r := range drop.Ranges {
			for _, d := range q.AppendDeadLetters(nil, r) {
				if d.Seq > 0 {
					former = append(former, Range{First: d.Seq, Last: d.Seq})
				}
			}
		}
	}
	result := s.apply(m, c)
	if result.Count == 0 {
		return result
	}
	s.voidPromoted(q)
	if q.settings.Stream {
		l.retainedFrom = first
	}
	l.ranges[queuedList] = joinRanges(l.ranges[queuedList], former)
	for kind, after := range q.liveNumbers() {
		l.ranges[kind] = joinRanges(l.ranges[kind], slices.Collect(without(slices.Values(before[kind]), after)))
	}
	xmaps.Put(&s.losses, id, l)
	return result
}

// retainedFrom returns the first sequence number that retention has not removed, whether or not the message is lost.
func (q *Queue) retainedFrom(l losses) uint64 {
	if l.retainedFrom == 0 {
		return q.First()
	}
	return min(l.retainedFrom, q.First())
}

// liveNumbers lists the numbers of the messages, except for a stream's queued ones.
func (q *Queue) liveNumbers() (live [listKinds][]Range) {
	if !q.settings.Stream {
		live[queuedList] = slices.Collect(q.list.image(false).liveRanges())
	}
	live[scheduledList], live[deadList] = slices.Collect(q.schedule.liveRanges), slices.Collect(q.dead.image(false).liveRanges())
	return live
}

// purgeLosses lets a purge, or a stream's retention, apply to the lost messages too.
func (s *State) purgeLosses(id ID, through uint64) {
	l, lost := s.losses[id]
	if !lost {
		return
	}
	if l.retainedFrom > 0 {
		l.retainedFrom = max(l.retainedFrom, through+1)
	}
	l.ranges[queuedList] = slices.Collect(without(slices.Values(l.ranges[queuedList]), []Range{{First: 0, Last: through}}))
	s.losses[id] = l
}

// without yields the parts of the ranges that are not excluded. Both must be ascending and free of overlaps.
func without(ranges iter.Seq[Range], excluded []Range) iter.Seq[Range] {
	return func(yield func(Range) bool) {
		rest := excluded
		for r := range ranges {
			for len(rest) > 0 && rest[0].First <= r.Last && r.First <= r.Last {
				x := rest[0]
				if x.First > r.First && !yield(Range{First: r.First, Last: x.First - 1}) {
					return
				}
				if r.First = max(r.First, x.Last+1); x.Last <= r.Last {
					rest = rest[1:]
				}
			}
			if r.First <= r.Last && !yield(r) {
				return
			}
		}
	}
}

// joinRanges returns the union of two lists, in at most maxLostRanges ranges.
func joinRanges(a, b []Range) []Range {
	all := slices.SortedFunc(slices.Values(slices.Concat(a, b)), byFirst)
	for gap := uint64(1); ; gap *= 2 {
		all = slices.Collect(adjacent.Merge(slices.Values(all), func(into *Range, next Range) bool {
			if next.First > into.Last+gap {
				return false
			}
			into.Last = max(into.Last, next.Last)
			return true
		}))
		if len(all) <= maxLostRanges {
			return all
		}
	}
}

// appendLosses appends: queues uv, and by queue ID: ID uv, retainedFrom uv, and for each list: ranges uv, each as in appendRangeAfter.
func (s *State) appendLosses(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(s.losses)))
	for _, id := range slices.Sorted(maps.Keys(s.losses)) {
		l := s.losses[id]
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(id)), l.retainedFrom)
		for _, ranges := range l.ranges {
			dst = appendAscending(dst, 0, ranges)
		}
	}
	return dst
}

func (s *State) restoreLosses(r *reader) {
	id := ID(0)
	for range r.Count(2 + int(listKinds)) {
		id = r.idAfter(id)
		l := losses{retainedFrom: r.Uvarint()}
		for kind := range l.ranges {
			l.ranges[kind] = r.ascending(0)
		}
		xmaps.Put(&s.losses, id, l)
	}
}

// idAfter reads a queue ID, which must exceed the given one.
func (r *reader) idAfter(before ID) ID {
	id := ID(r.Uvarint())
	if id <= before {
		r.Fail()
	}
	return id
}

// appendAscending encodes ascending ranges above a number.
func appendAscending(dst []byte, after uint64, ranges []Range) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(ranges)))
	for _, r := range ranges {
		dst, after = appendRangeAfter(dst, after, r), r.Last
	}
	return dst
}

func (r *reader) ascending(after uint64) (ranges []Range) {
	for range r.Count(2) {
		next := r.rangeAfter(after)
		ranges, after = append(ranges, next), next.Last
	}
	return ranges
}
