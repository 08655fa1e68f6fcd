package queue

import (
	"slices"

	"github.com/warrenmq/warren/broker/level"
)

// A group cannot tell a deleted queue from one that is not configured yet, so it stores ordinary publishes for both. That is unsafe for a
// moved or dead-lettered message, whose only copy would be lost if the queue was deleted. From level 4, the group therefore refuses such a
// message, and the source queue routes it again.

// refusesMoved reports whether q refuses the moved messages of a section. It accepts them if they also go to a queue that is known to
// exist, because a refusal makes the source resend them, and that queue would store them twice.
func (s *State) refusesMoved(q *Queue, section *Section) bool {
	if q.settings.Name != "" || s.level < level.Fourth {
		return false
	}
	return !slices.ContainsFunc(section.Queues, func(id ID) bool {
		other := s.queues[id]
		return other != nil && !other.unfinished()
	})
}

// isMoved reports whether message i of the section comes from another queue.
func (l *load) isMoved(i uint32) bool {
	p, err := openPublish(l.batch)
	if err != nil { // not expected: leaders check batches with Verify before proposing them
		return false
	}
	m, err := p.message(l.section.First + i)
	return err == nil && m.flags&(hasPassed|hasHops) != 0
}
