package queue

import (
	"math"

	"github.com/warrenmq/warren/internal/lineage"
)

// PositionsAt returns the position that each queue had at the last entry which this state shares with a copy. The copy has received
// nothing after the given entry, which may belong to another history. Queues without later messages are omitted. The result errs toward
// earlier positions. It takes one step per run and segment.
func (s *State) PositionsAt(copied lineage.Point) map[ID]Position {
	shared, laterTerms := s.lineage.Shared(copied)
	same := s.lineage.Contains(copied)
	positions := make(map[ID]Position)
	for _, q := range s.holding {
		if q.inTransit {
			continue
		}
		im := q.image(math.MaxUint64, false)
		last := im.last
		for r := range im.queued.runs() {
			if r.index > shared {
				last[queuedList] = r.first - 1
				break
			}
		}
		for _, segment := range im.segments { // a segment has times instead of log indexes
			if segment.Oldest >= laterTerms || (!same && segment.Newest >= laterTerms) {
				last[queuedList] = segment.First - 1
				break
			}
		}
		for r := range im.schedule.after(0) {
			if r.index > shared {
				last[scheduledList] = r.number - 1
				break
			}
		}
		for r := range im.dead.runs() {
			if r.index > shared {
				last[deadList] = r.first - 1
				break
			}
		}
		if last != im.last {
			positions[q.id] = Position{Next: last[queuedList] + 1, Scheduled: last[scheduledList], DeadLetter: last[deadList]}
		}
	}
	return positions
}
