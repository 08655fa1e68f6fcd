package queue

import (
	"cmp"
	"slices"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue/internal/jobids"
)

// With Settings.UniqueJobs, a message holds its deduplication ID for as long as it is scheduled or in the queue's list. The queue reads the
// ID whenever it appends a message, by whatever path. A restore, a standby and a move therefore rebuild the IDs from the messages, and an
// ID never exists without its message. Messages that arrived before the setting hold no ID until they are written again.

func (s *Settings) holdsIDs() bool { return s.UniqueJobs && !s.Stream }

// configureJobs applies new settings. A new header starts a new table, because IDs from different headers are unrelated. So does a new
// scope, because the jobs that are running were delivered under the rules of the old one.
func (q *Queue) configureJobs(before *Settings) {
	switch {
	case !q.settings.holdsIDs():
		q.jobs = nil
	case q.jobs == nil || q.settings.Deduplication.Header != before.Deduplication.Header || q.settings.WhileWaiting != before.WhileWaiting:
		q.jobs = new(jobids.Table)
	}
}

// jobID returns the ID that message i of a section holds in this queue, if any.
func (q *Queue) jobID(m moment, l *load, i uint32) (d jobids.Digest, found bool) {
	if q.jobs == nil {
		return d, false
	}
	a := &l.readArrivals()[i]
	found = a.identify(q.settings.Deduplication.Header, m.level)
	return a.id.Digest, found
}

// isQueuedJob reports whether message i of a section must be dropped because another message holds its ID.
func (q *Queue) isQueuedJob(m moment, l *load, i uint32) bool {
	d, found := q.jobID(m, l, i)
	if !found || l.arrivals[i].exempt || !q.jobs.Taken(d) {
		return false
	}
	q.jobs.Dropped = d
	return true
}

// DroppedCopyOf reports whether the queue's latest duplicate had the ID of one of the given messages, or of a job that has ended since.
// Only a diagnosis may use the result, because it can differ between replicas.
func DroppedCopyOf(q *Queue, messages []Range) bool {
	if q.jobs == nil || q.jobs.Dropped == (jobids.Digest{}) {
		return false
	}
	d := q.jobs.Dropped
	return !q.jobs.Taken(d) || slices.ContainsFunc(messages, func(r Range) bool { return q.jobs.Holds(d, r.First, r.Last) })
}

// StartJobs frees the IDs of messages in a queue with Settings.WhileWaiting. Replicas know of no deliveries, so the leader commits this
// command before it sends the messages. Whatever a running job publishes therefore follows it in the log. A logged requeue takes an ID
// again. If a delivery ends without one, as with a failed node, the ID stays free, and the queue may accept one more copy of the job.
type StartJobs struct {
	Queue  ID
	Ranges []Range
}

func (StartJobs) command() {}

// Level returns the lowest level that supports the command.
func (StartJobs) Level() uint64 { return level.Seventh }

func (c StartJobs) applyTo(q *Queue) uint64 {
	if q.settings.WhileWaiting {
		for _, r := range c.Ranges {
			q.jobs.SetRunning(r.First, r.Last, true)
		}
	}
	return 0
}

// takeID takes the ID of an accepted message. A publish does that before it appends the message, to find duplicates within its batch.
func (q *Queue) takeID(m moment, l *load, i uint32) {
	if d, found := q.jobID(m, l, i); found {
		q.jobs.Take(d)
	}
}

// assignIDs gives the IDs of messages [i, j) of a section to the numbers from first on.
func (q *Queue) assignIDs(m moment, l *load, i, j uint32, list jobids.List, first uint64) {
	if q.jobs == nil {
		return
	}
	for number := first; i < j; i, number = i+1, number+1 {
		if d, found := q.jobID(m, l, i); found {
			if !m.idsTaken {
				q.jobs.Take(d)
			}
			q.jobs.Assign(list, number, d)
		}
	}
}

var maxJobIDs uint64 = MaxDeduplicationSize // tests lower it

// hasRoomForIDs reports whether the queue may accept n more messages. It cannot forget an ID without letting a duplicate in, so at the
// limits on IDs it is full instead. others counts the IDs of the group's other queues, and share is idShare.
func (q *Queue) hasRoomForIDs(others, n, share uint64) bool {
	ids := q.jobs.Len() + n
	return q.jobs == nil || ids <= guaranteedIDs || (ids <= maxJobIDs && (ids <= share || others+ids <= MaxDeduplicationIDs))
}

// firstJob returns a sequence number below which no message holds an ID.
func (q *Queue) firstJob() uint64 { return cmp.Or(q.jobs.FirstQueued(), q.next) }

// JobBytes estimates the memory of the IDs of all unique jobs.
func (s *State) JobBytes() (bytes int64) {
	if s.totals.DeduplicationIDs == 0 {
		return 0
	}
	for _, q := range s.holding {
		bytes += IDBytes * int64(q.jobs.Len())
	}
	return bytes
}

// restoreJobs decodes the IDs of a queue whose messages are already restored.
func (q *Queue) restoreJobs(r *reader) error {
	if !q.settings.holdsIDs() {
		return nil
	}
	q.jobs = jobids.Read(&r.Reader, func(l jobids.List, number uint64) bool {
		if l == jobids.Scheduled {
			return q.schedule.find(number) != nil
		}
		_, live := q.Lookup(number)
		return live
	})
	if r.Failed() {
		return malformed("IDs of unique jobs")
	}
	return nil
}
