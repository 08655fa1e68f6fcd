package leader

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// Whoever keeps queues in the order of a figure asks for those alone that have changed since he
// asked last. The engine notes them while anybody does, and knows nothing of who that is.

const (
	// JournalKept is how long changes are noted after the last question about them.
	JournalKept = time.Minute
	// journalMost is how many are. Then the journal is dropped, and its readers are told of all queues.
	journalMost = 1 << 16
)

// journal lists the queues of which a figure may have changed, each once between two questions.
type journal struct {
	ids   []queue.ID
	end   uint64                // the position after ids; it begins at random, so that none of another journal fits
	fresh map[queue.ID]struct{} // since the last question
	drop  timerEvent
}

// Changes are one figure of the queues that have changed, also where it is 0 now; or, if they are
// Whole, of all where it is not.
type Changes struct {
	Values   []Value
	Whole    bool
	Position uint64     // to ask with next time
	Again    []queue.ID // to ask about again, though nothing may have happened to them
	Many     bool       // these are too many to be named
}

// jot sees that the next question about changes finds q. It is due wherever anything changes that
// statsOf, oldest or firstOf read, in the same turn of the engine.
func (e *Engine) jot(q *queueRuntime) {
	if j := e.journal; j != nil && q.jotted != j.end {
		q.jotted = j.end
		e.jotID(q.id)
	}
}

// jotID is jot for a queue that may not be served.
func (e *Engine) jotID(id queue.ID) {
	j := e.journal
	if j == nil {
		return
	}
	if j.fresh == nil {
		j.fresh = make(map[queue.ID]struct{})
	}
	if j.fresh[id] = struct{}{}; len(j.ids)+len(j.fresh) > journalMost {
		e.dropJournal()
	}
}

func (e *Engine) dropJournal() {
	e.clock.stop(&e.journal.drop)
	e.journal = nil
}

// readJournal lists what was noted after a position; false when that is not known.
func (e *Engine) readJournal(position uint64) (ids []queue.ID, known bool) {
	if e.journal == nil {
		e.journal = &journal{end: rand.Uint64(), drop: timerEvent{do: e.dropJournal}}
	}
	j := e.journal
	e.clock.at(&j.drop, time.Now().Add(JournalKept))
	for id := range j.fresh {
		j.ids = append(j.ids, id)
		j.end++
	}
	j.fresh = nil
	if behind := j.end - position; behind <= uint64(len(j.ids)) {
		return j.ids[len(j.ids)-int(behind):], true
	}
	return nil, false
}

// changedSince begins an answer. Unless that is Whole, it is about ids.
func (e *Engine) changedSince(position uint64, also []queue.ID) (c Changes, ids []queue.ID) {
	ids, known := e.readJournal(position)
	if c = (Changes{Whole: !known, Position: e.journal.end}); c.Whole {
		return c, nil
	}
	ids = slices.Concat(ids, also)
	slices.Sort(ids)
	return c, slices.Compact(ids)
}

// ValuesSince is Values for the queues that have changed since an earlier answer had that
// position, and for those named by also. Who has no position asks with 0.
func (e *Engine) ValuesSince(ctx context.Context, position uint64, also []queue.ID, ages bool, of func(*Figures) float64) (Changes, error) {
	return inspect(ctx, e, nil, func(s *queue.State) Changes {
		c, ids := e.changedSince(position, also)
		if c.Whole {
			c.Values = e.values(s, ages, of)
			return c
		}
		value := e.valuer(ages, of)
		c.Values = slices.Grow(c.Values, len(ids))
		for _, id := range ids {
			v := Value{Queue: id}
			if sq := s.Queue(id); sq != nil {
				v.Value = value(sq)
			}
			c.Values = append(c.Values, v)
		}
		return c
	})
}
