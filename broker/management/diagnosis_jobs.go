package management

import (
	"slices"

	"github.com/warrenmq/warren/broker/internal/arguments"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/management/internal/doctor"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/setting"
)

// idsByGroup counts the deduplication IDs in each queue group that this node leads.
type idsByGroup map[uint64]uint64

func (all backlogs) idsByGroup() idsByGroup {
	ids := make(idsByGroup)
	for i := range all {
		ids[all[i].jobs.group] += all[i].jobs.ids
	}
	return ids
}

// jobSymptoms holds the signs that a setting for job queues may hold a queue back, even if its consumers acknowledge messages.
type jobSymptoms struct {
	group, ids                                                uint64 // ids includes those of deduplication windows
	unique, dropsRunning, atLimit, unfair, grouped, shortened bool
}

func jobSymptomsOf(group uint64, f *leader.Figures) jobSymptoms {
	s := jobSymptoms{group: group, ids: f.DeduplicationIDs, grouped: f.GroupKey != "", shortened: f.WindowLimit > 0}
	if j := f.Jobs; j != nil {
		s.atLimit = j.MaxUnacked > 0 && f.Unacked >= uint64(j.MaxUnacked)
		s.unfair = j.ShortOfMemory || (j.FairKey != "" && f.Unacked >= doctor.ManyHeld)
		s.unique, s.dropsRunning = j.Unique, j.DropsRunning
	}
	return s
}

// jobSuspects returns a list of queues for each symptom. A stuck job needs none, because its queue is a suspect anyway.
func jobSuspects(all backlogs, groupIDs idsByGroup) [][]leader.Value {
	return [][]leader.Value{
		all.values(func(b *backlog) (uint64, bool) { return b.ready, b.jobs.atLimit }),
		all.values(func(b *backlog) (uint64, bool) { return b.ready + b.unacked, b.jobs.unfair }),
		all.values(func(b *backlog) (uint64, bool) { return b.ready, b.jobs.grouped }),
		all.values(func(b *backlog) (uint64, bool) { return b.jobs.ids, b.jobs.shortened }),
		all.values(func(b *backlog) (uint64, bool) {
			return b.jobs.ids, b.jobs.unique && doctor.NearIDLimit(b.jobs.ids, groupIDs[b.jobs.group])
		}),
	}
}

// jobFacts converts a queue's statistics about jobs.
func jobFacts(t *topology.Topology, def *topology.Queue, q *observe.Queue, groupIDs idsByGroup) (f doctor.Jobs) {
	f.FairKeyIgnored = q.GroupKey != "" && slices.ContainsFunc(arguments.Explain(t, def), func(e arguments.Entry) bool {
		return e.Key == setting.FairKey.Key && e.Ignored != ""
	})
	j := q.Jobs
	if j == nil {
		return f
	}
	f.MaxUnacked, f.AtLimit, f.DropsRunning = uint64(j.MaxUnacked), j.AtLimit, j.DropsRunning
	f.Fair, f.ShortOfMemory, f.Unscanned = j.FairKey != "", j.ShortOfMemory, j.Unscanned
	if j.Unique {
		f.IDs, f.GroupIDs, f.Duplicates = q.DeduplicationIDs, groupIDs[def.Group], q.DuplicatesSinceRemoval
	}
	return f
}
