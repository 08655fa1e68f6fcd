package queue

import (
	"slices"

	"github.com/warrenmq/warren/broker/level"
)

// A group cannot tell a deleted queue from a new queue whose settings have not arrived, so it confirms ordinary publishes to both. For a
// moved or dead-lettered message, the confirm makes the source queue drop its copy, so the message would be lost if the target was deleted.
// From level 4, the group therefore refuses such a message, and the source queue routes it again.

// refusesMoved reports whether q must refuse a section's moved messages because q may have been deleted. If another target of the section
// is known to exist, q does not refuse: that target stores the messages, and would store them again when the source resent them.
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
