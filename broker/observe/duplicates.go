package observe

import "github.com/warrenmq/warren/broker/leader"

// duplicates holds the counters of a queue with unique jobs from the sample in which a message last left it.
type duplicates struct{ removed, dropped uint64 }

func hasUniqueJobs(f *leader.Figures) bool { return f.Jobs != nil && f.Jobs.Unique }

// note returns the updated counters, which are nil for other queues.
func (d *duplicates) note(f *leader.Figures) *duplicates {
	if !hasUniqueJobs(f) {
		return nil
	}
	if removed := f.Published - f.Ready - f.Unacked; d == nil || d.removed != removed {
		return &duplicates{removed, f.Duplicates}
	}
	return d
}

// sinceRemoval returns the number of duplicates that were dropped after the counters were taken.
func (d *duplicates) sinceRemoval(f *leader.Figures) uint64 {
	if d == nil {
		return 0
	}
	return f.Duplicates - min(f.Duplicates, d.dropped)
}
