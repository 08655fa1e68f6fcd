package queue

import (
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/level"
)

const (
	// epochShift is the bit offset of the recovery epoch in a sequence number. The bits below it count messages, and never overflow within
	// one epoch. maxEpoch is the highest epoch that fits in the leader's sort key.
	epochShift = 44
	maxEpoch   = 1<<12 - 1
)

// enterEpoch advances a queue's sequence numbers to a new recovery epoch. If the recovery lost the queue, enterEpoch re-creates it without
// settings, which a later command supplies.
func (s *State) enterEpoch(c Renew) Result {
	r, moved := s.relocations[c.Queue]
	if r.Phase == Gone { // the recovery has lost the queue's return
		r.Phase = Present
	}
	if r.Notes = ""; moved { // the notes name the old numbers
		s.setRelocation(c.Queue, r)
	}
	id, _ := s.stored(c.Queue)
	q, _ := s.getOrCreate(id)
	epoch := c.Life
	if q.RestoreProgress().Numbered || s.freeze.Epoch > 0 || moved { // a restored, copied, promoted or moved queue may already use this epoch
		epoch = max(epoch, q.nextEpoch())
	}
	q.moveToEpoch(epoch)
	StartJobs{Ranges: []Range{{Last: highest}}}.applyTo(q) // the lost entries may have started any job
	q.abandonSegment(&s.segments, Range{First: 0, Last: highest})
	if s.level >= level.Fourth { // the lost entries may have closed segments, whose numbers must not name different files now
		s.segments.Last = max(s.segments.Last, c.Life<<epochShift)
	}
	s.touch(q)
	return Result{Status: Applied}
}

// nextEpoch returns the recovery epoch above the queue's own.
func (q *Queue) nextEpoch() uint64 { return min(q.next>>epochShift+1, maxEpoch) }

func (q *Queue) moveToEpoch(epoch uint64) {
	q.next = max(q.next, epoch<<epochShift|withoutEpoch(q.next))
}

// withoutEpoch returns a sequence number without its recovery epoch.
func withoutEpoch(seq uint64) uint64 { return seq & (1<<epochShift - 1) }

// Published returns the number of messages ever appended to the queue, according to the group's state.
func (q *Queue) Published() uint64 { return withoutEpoch(q.next) - 1 }

// Settling returns the commands that remove the messages lost in a forced recovery from their queues. The argument maps each log entry's
// index to the ordinals of its lost messages, in ascending order. A nil slice means that the whole entry is lost. The Ref.Index of a message in a
// segment stands for that whole segment.
func (s *State) Settling(lost map[uint64][]uint32) (cs []Command) {
	return s.removing(lost, lostInRecovery, DeadLetterInRecovery, txAbortInRecovery)
}

// SettlingCorrupt returns the commands that remove messages of which no replica has an intact copy. See Settling for the argument.
func (s *State) SettlingCorrupt(lost map[uint64][]uint32) []Command {
	return s.removing(lost, Corrupt, DeadLetterCorrupt, txAbortCorrupt)
}

func (s *State) removing(lost map[uint64][]uint32, kind SettleKind, outcome Counter, abort TxStep) (cs []Command) {
	of := func(l *list) (ranges []Range) {
		for n := range l.chunks {
			c := l.at(n)
			for i := range c.runs {
				r := &c.runs[i]
				ordinals, found := lost[r.index]
				switch {
				case !found:
				case ordinals == nil:
					ranges = append(ranges, Range{First: r.first, Last: r.last()})
				default:
					for _, o := range ordinals {
						if o >= r.ordinal && o-r.ordinal < r.count {
							seq := r.first + uint64(o-r.ordinal)
							ranges = append(ranges, Range{First: seq, Last: seq})
						}
					}
				}
			}
		}
		return ranges
	}
	cs = s.txs.abortLost(lost, abort)
	if refs := s.retained.RefsIn(lost); len(refs) > 0 {
		cs = append(cs, LoseRetained{refs})
	}
	cs = append(cs, s.losingSegments(lost, kind == lostInRecovery)...)
	for _, id := range slices.Sorted(maps.Keys(s.queues)) {
		q := s.queues[id]
		if live := of(&q.list); len(live) > 0 {
			cs = append(cs, Settle{Queue: id, Kind: kind, Ranges: live, Bytes: UnknownBytes})
		}
		if scheduled := q.schedule.inEntries(lost); len(scheduled) > 0 {
			cs = append(cs, DropScheduled{Queue: id, As: kind.counter(), Ranges: scheduled})
		}
		if dead := of(&q.dead); len(dead) > 0 {
			cs = append(cs, DropDeadLetters{Queue: id, As: outcome, Ranges: dead})
		}
	}
	if !s.KeepsLedgers() {
		for i, c := range cs {
			cs[i] = WithoutReason(c)
		}
	}
	return cs
}
