package queuecopy

import (
	"cmp"
	"math"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/budget"
)

// IncomingCopies, in place of a log index, makes Status return the positions of the queues that are moving to the group. It is not
// the highest index, which callers pass to get a status without positions.
const IncomingCopies = math.MaxUint64 - 1

func incomingPositions(s *queue.State) (list []round.QueuePosition) {
	for _, id := range s.InTransit() {
		if p, ok := s.CopyPosition(id); ok {
			list = append(list, round.QueuePosition{Queue: id, Position: p})
		}
	}
	return list
}

// QueueCapture is the capture of one queue for its move to another group. It is already cut.
type QueueCapture struct {
	*Capture
	Held  bool   // the queue no longer changes, so a copy that has all pieces can replace it
	Bytes uint64 // the approximate size of all its messages, without their properties
	// Settings must reach the copy before the pieces, because they decide which IDs it reads from the messages.
	Settings queue.Revise
}

// StartQueue captures a queue's changes after the log index since, or all of it if that is 0. The caller must close the capture.
func StartQueue(g *group.Group, id queue.ID, move, since uint64, memory *budget.Budget) (QueueCapture, error) {
	c := QueueCapture{Capture: &Capture{group: g, hold: g.StartCapture(nil), memory: memory.Account(budget.Reading, "")}}
	var err error
	halted := g.InspectChanges(since, func(s *queue.State, applied, since uint64) {
		c.state, c.started = s, round.GroupStatus{Index: applied}
		c.recording, c.Held, err = s.RecordQueue(id, move, since)
		c.Bytes = s.StoredBytesOf(id)
		if q := cmp.Or(s.Queue(id), s.Queue(queue.CopyID(id))); q != nil {
			c.Settings = queue.Revise{Queue: id, Revision: q.Revision(), Settings: q.Settings()}
		}
	})
	if err = cmp.Or(halted, err); err == nil {
		_, err = c.hold.Cut() // later entries need no protection
	}
	if err != nil {
		c.hold.Release()
		c.memory.Close()
		return QueueCapture{}, err
	}
	c.memory.Set(int64(c.recording.Memory()))
	return c, nil
}
