package tracker

import (
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// Drops notices when a queue with the deduplication scope queued drops a copy of a running job, which may be that job's retry.
type Drops struct {
	duplicates     uint64
	checked, found time.Time
}

// Sync returns the updated record, which is nil for other queues. The caller holds the state's lock. A check visits all unacknowledged
// messages, so Sync only samples frequent duplicates.
func (d *Drops) Sync(q *Queue, sq *queue.Queue) *Drops {
	switch {
	case !q.settings.UniqueJobs || q.settings.WhileWaiting:
		return nil
	case d == nil:
		d = new(Drops)
	case d.duplicates != sq.Duplicates() && time.Since(d.checked) >= 100*time.Millisecond:
		running := q.UnackedRanges()
		for _, s := range q.env.Batch.Uncommitted() {
			if s.Queue == q.id {
				running = append(running, s.Ranges...)
			}
		}
		if d.checked = time.Now(); queue.DroppedCopyOf(sq, running) {
			d.found = d.checked
		}
	}
	d.duplicates = sq.Duplicates()
	return d
}

// Recent reports whether such a copy was dropped in the last hour. The receiver may be nil.
func (d *Drops) Recent() bool { return d != nil && time.Since(d.found) < time.Hour }
