package leader

import (
	"github.com/warrenmq/warren/broker/leader/internal/dispatch"
	"github.com/warrenmq/warren/broker/queue"
)

// JobStats are the statistics of a queue with unique jobs, a limit on unacknowledged messages, or a fair key.
type JobStats struct {
	Unique bool `json:",omitempty"`
	// DropsRunning means that the scope queued has recently dropped a copy of a job that a consumer held.
	DropsRunning bool `json:",omitempty"`

	MaxUnacked uint32 `json:",omitempty"`
	// AtLimit means that only MaxUnacked keeps a ready message from a consumer that has credit.
	AtLimit bool `json:",omitempty"`

	FairKey  queue.GroupKey `json:",omitempty"`
	FairKeys uint64         `json:",omitempty"` // the keys with ready messages
	// LargestBacklog is the number of ready messages of the key that has the most.
	LargestBacklog uint64 `json:",omitempty"`
	// Unscanned estimates the ready messages whose keys the leader has not read yet. They wait whatever their keys are.
	Unscanned uint64 `json:",omitempty"`
	// ShortOfMemory means that the memory budget keeps the leader from reading those keys.
	ShortOfMemory bool `json:",omitempty"`
}

// KeyBacklog counts the ready and unacknowledged messages of one key of a fair queue.
type KeyBacklog = dispatch.KeyBacklog

// listedKeys is the number of keys in Details.FairBacklogs.
const listedKeys = 10

// newJobStats returns nil if the queue has none of the settings.
func newJobStats(s *queue.Settings) *JobStats {
	if !s.UniqueJobs && s.MaxUnacked == 0 && s.FairKey == "" {
		return nil
	}
	return &JobStats{Unique: s.UniqueJobs, MaxUnacked: s.MaxUnacked, FairKey: s.FairKey}
}

// addJobStats completes the statistics of a queue that has JobStats.
func (q *queueRuntime) addJobStats(f *Figures, d dispatch.Stats) {
	j := f.Jobs
	j.DropsRunning = q.drops.Recent()
	j.FairKeys, j.LargestBacklog, j.Unscanned, j.ShortOfMemory = d.FairKeys, d.LargestBacklog, d.Unscanned, d.ShortOfMemory
	j.AtLimit = f.Starved && !q.settings.Paused && q.dispatch.AtUnackedLimit() && q.dispatch.Next() != nil
	if j.MaxUnacked > 0 { // other queues count an acknowledged message until the commit, but here its slot may be taken already
		f.Unacked = min(f.Unacked, uint64(max(int(j.MaxUnacked), q.msgs.DeliveredCount())))
	}
}
