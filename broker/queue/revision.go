package queue

import "github.com/warrenmq/warren/broker/level"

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

func (s *State) configure(c Revise) Answer {
	if c.Queue == 0 {
		return Answer{Status: NoQueue}
	}
	s.level = max(s.level, c.Settings.level())
	q, isNew := s.getOrCreate(c.Queue)
	if c.Revision < q.revision {
		return Answer{Status: Stale}
	}
	q.revision = c.Revision
	if isNew || q.Settings() != c.Settings {
		s.totals.remove(q)
		s.settings.assign(q, c.Settings)
		q.configureDeduplication()
		s.count(q)
		s.touch(q)
	}
	return Answer{Status: Applied}
}
