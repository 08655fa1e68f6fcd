package queue

import (
	"slices"

	"github.com/warrenmq/warren/broker/level"
)

// A group cannot distinguish a deleted queue from one that is not configured yet, so it stores ordinary publishes for both. A
// moved or dead-lettered message is the only copy, so from level 4 the group refuses such a message and the source queue
// routes it again.

// refusesMoved reports whether q refuses the moved messages of a section. It accepts them if another of the
// section's queues is known to exist, because a refusal would cause a duplicate there.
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
	if err != nil { // no leader proposes such a batch, see Verify
		return false
	}
	m, err := p.message(l.section.First + i)
	return err == nil && m.flags&(hasPassed|hasHops) != 0
}
