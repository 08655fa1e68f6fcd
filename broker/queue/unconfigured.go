package queue

import (
	"slices"

	"github.com/warrenmq/warren/broker/level"
)

// A group cannot tell a deleted queue from a new queue whose settings have not arrived, so it confirms ordinary publishes to both. For a
// moved or dead-lettered message, the confirm makes the source queue drop its copy, so the message would be lost if the target was deleted.
// From level 4, the group therefore refuses such a message, and the source queue routes it again.

// refusesMoved reports whether q must refuse messages that come from another queue, because q has no settings and may have been deleted. It
// returns false if another target of the same section is known to exist. That target stores the messages, and a refusal would make the
// source resend them, creating duplicates there.
func (s *State) refusesMoved(q *Queue, section *Section) bool {
	if q.name != "" || s.level < level.Fourth {
		return false
	}
	return !slices.ContainsFunc(section.Queues, func(id ID) bool {
		other := s.queues[id]
		return other != nil && !other.unfinished()
	})
}

// isMoved reports whether message i of a batch's section was moved or forwarded from another queue rather than published by a client.
func (l *load) isMoved(i uint32) bool {
	p, err := openPublish(l.batch)
	if err != nil { // not expected: leaders check batches with Verify before proposing them
		return false
	}
	m, err := p.message(l.section.First + i)
	return err == nil && m.flags&(hasPassed|hasHops) != 0
}
