package migrate

import (
	"context"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/management/definitions"
	"github.com/warrenmq/warren/internal/wait"
)

const pollInterval = 250 * time.Millisecond

// Result compares the source with Warren at the end of a migration. The counts include earlier runs with the same state file.
type Result struct {
	Moved       int64                    `json:"moved"`
	Duplicates  int64                    `json:"duplicates"`
	Remaining   int64                    `json:"remaining"`
	Queues      []QueueResult            `json:"queues"`
	Delayed     []DelayedMessages        `json:"delayed,omitempty"`
	NotImported []definitions.ImportNote `json:"not_imported"`
}

// Status is the outcome for one queue.
type Status string

// The outcomes. Incomplete and Mismatch fail the migration.
const (
	Complete   Status = "complete"
	Incomplete Status = "incomplete" // messages remain at the source, or could not be counted
	Mismatch   Status = "mismatch"   // messages are neither at the source nor accounted for in Warren
)

// QueueResult compares one queue.
type QueueResult struct {
	VHost      string `json:"vhost"`
	Name       string `json:"name"`
	Status     Status `json:"status"`
	Moved      int64  `json:"moved"`
	Duplicates int64  `json:"duplicates"`
	Remaining  int64  `json:"remaining"`           // messages still at the source
	InWarren   int64  `json:"in_warren"`           // ready messages
	Missing    int64  `json:"missing,omitempty"`   // messages dropped, vanished, or skipped in a stream queue
	Uncounted  bool   `json:"uncounted,omitempty"` // true if Remaining is only an estimate
	Note       string `json:"note,omitempty"`
}

// OK reports whether everything was imported and moved, and the counts match.
func (r *Result) OK() bool {
	return len(r.NotImported) == 0 && r.Remaining == 0 && len(r.Delayed) == 0 &&
		!slices.ContainsFunc(r.Queues, func(q QueueResult) bool { return q.Status != Complete })
}

// compare counts the messages at the source and in Warren. It counts delayed messages first, then unacknowledged messages and pending dead
// letters, then ready messages. With this order, a message that becomes due, is requeued or is dead-lettered during the count moves to a
// state that is counted later, so it is not missed.
func (m *Migration) compare(ctx context.Context, result *Result) error {
	if err := m.compareDelayed(ctx, result); err != nil {
		return err
	}
	if err := m.awaitTotals(ctx); err != nil {
		return err
	}
	queues := slices.DeleteFunc(slices.Clone(m.jobs), func(j *job) bool { return !j.counted })
	if err := m.each(ctx, queues, (*mover).count); err != nil {
		return err
	}
	for _, j := range m.jobs {
		q, matches := j.compare()
		if err := m.reportRescued(j, &q); err != nil {
			return err
		}
		m.finishCopy(ctx, j, &q)
		before := j.record
		if matches {
			j.Duplicates, j.Unchecked, j.Interrupted, j.Ledger = q.Duplicates, false, false, nil
		}
		if j.counted && j.isStream() && q.Status == Complete {
			j.AcceptedGaps, j.CopiedLength = j.gaps(), new(j.streamLength)
		}
		if j.record != before {
			if err := m.state.save(j); err != nil {
				return err
			}
		}
		result.Queues = append(result.Queues, q)
		result.Moved += q.Moved
		result.Duplicates += q.Duplicates
		result.Remaining += q.Remaining
	}
	return nil
}

func pause(ctx context.Context, d time.Duration) error {
	if !wait.Sleep(ctx, d) {
		return context.Cause(ctx)
	}
	return nil
}
