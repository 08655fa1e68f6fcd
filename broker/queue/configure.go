package queue

import (
	"slices"

	"github.com/warrenmq/warren/broker/level"
)

// Revise creates a queue or changes its settings, and records which revision of the cluster's definitions they come from. If the queue
// already has a later revision, Revise does nothing and returns Stale. Configure counts as revision 0.
type Revise struct {
	Queue    ID
	Revision uint64
	Settings Settings
}

func (Revise) command() {}

// Level returns the lowest level that supports the command.
func (Revise) Level() uint64 { return level.Fourth }

// Command returns c if it has a revision, and the equivalent Configure otherwise. There are no revisions below level 4.
func (c Revise) Command() Command {
	if c.Revision == 0 {
		return Configure{Queue: c.Queue, Settings: c.Settings}
	}
	return c
}

// Revision returns the revision of the cluster's definitions that the queue's settings come from.
func (q *Queue) Revision() uint64 { return q.revision }

func (s *State) configure(c Revise) Result {
	id, here := s.stored(c.Queue)
	if id == 0 || !here {
		return Result{Status: NoQueue}
	}
	s.level = max(s.level, c.Settings.level())
	q, isNew := s.getOrCreate(id)
	if c.Revision < q.revision {
		return Result{Status: Stale}
	}
	q.revision = c.Revision
	if isNew || q.Settings() != c.Settings {
		s.totals.remove(q)
		before := q.settings
		s.settings.assign(q, c.Settings)
		q.configureJobs(before)
		q.configureDeduplication()
		s.count(q)
		s.touch(q)
	}
	return Result{Status: Applied}
}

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

// maxSharedSettings is the number of distinct settings that a group remembers. When it is reached, the cache starts empty again.
const maxSharedSettings = 64

// noSettings are the settings of a queue that is not configured yet. They are never modified.
var noSettings Settings

// sharedSettings caches recent settings without their queue names. Most queues differ only in their names, and the settings are as large as
// the rest of an idle queue. Stored settings are never modified, so the cache has no effect on the replicated state.
type sharedSettings map[Settings]*Settings

// assign sets the settings of q.
func (c sharedSettings) assign(q *Queue, s Settings) {
	q.name, s.Name = s.Name, ""
	if q.settings = c[s]; q.settings != nil {
		return
	}
	if len(c) >= maxSharedSettings {
		clear(c)
	}
	q.settings = new(s)
	c[s] = q.settings
}
