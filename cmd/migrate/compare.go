package migrate

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/management/definitions"
)

const (
	// statisticsDelay is how long RabbitMQ's HTTP API may show messages as unacknowledged that no longer are.
	statisticsDelay = 15 * time.Second
	pollInterval    = 250 * time.Millisecond
)

// Result is the comparison at the end of a migration. Its counts include earlier runs with the same state file.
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
	Mismatch   Status = "mismatch"   // Warren has fewer messages than were moved
)

// QueueResult compares one queue.
type QueueResult struct {
	VHost      string `json:"vhost"`
	Name       string `json:"name"`
	Status     Status `json:"status"`
	Moved      int64  `json:"moved"`
	Duplicates int64  `json:"duplicates"`
	Remaining  int64  `json:"remaining"` // at the source
	InWarren   int64  `json:"in_warren"` // ready messages
	Note       string `json:"note,omitempty"`
}

// DelayedMessages counts the messages that wait in a delayed message exchange of the source.
type DelayedMessages struct {
	VHost    string `json:"vhost"`
	Exchange string `json:"exchange"`
	Messages int64  `json:"messages"`
}

// OK reports whether everything was imported and moved, and the counts match.
func (r *Result) OK() bool {
	return len(r.NotImported) == 0 && r.Remaining == 0 && !slices.ContainsFunc(r.Queues, func(q QueueResult) bool { return q.Status != Complete })
}

func (m *Migration) compare(ctx context.Context, result *Result) error {
	if err := m.awaitStatistics(ctx); err != nil {
		return err
	}
	// Count again after the statistics, so that a message that was being requeued shows in one of the two.
	queues := slices.DeleteFunc(slices.Clone(m.jobs), func(j *job) bool { return !j.counted || j.isStream() })
	if err := m.each(ctx, queues, (*mover).count); err != nil {
		return err
	}
	for _, j := range m.jobs {
		q, matches := j.compare()
		if matches && j.Unchecked {
			j.Duplicates, j.Unchecked, j.Interrupted = q.Duplicates, false, false
			if err := m.state.save(j); err != nil {
				return err
			}
		}
		result.Queues = append(result.Queues, q)
		result.Moved += q.Moved
		result.Duplicates += q.Duplicates
		result.Remaining += q.Remaining
	}
	for _, d := range m.delayed {
		if err := m.countDelayed(ctx, &d); err != nil {
			return err
		}
		if d.Messages > 0 {
			result.Delayed = append(result.Delayed, d)
			result.Remaining += d.Messages
		}
	}
	return nil
}

// awaitStatistics reads the source's counts of unacknowledged messages, which AMQP does not report.
// It waits while they may still include the migration's own deliveries.
func (m *Migration) awaitStatistics(ctx context.Context) error {
	for deadline := time.Now().Add(statisticsDelay); ; {
		queues, err := m.source.queues(ctx)
		if err != nil {
			return err
		}
		listed := make(map[queueName]listedQueue, len(queues))
		for _, q := range queues {
			listed[queueName{q.VHost, q.Name}] = q
		}
		m.addLateQueues(queues)
		stale := false
		for _, j := range m.jobs {
			q, exists := listed[j.queueName]
			j.listed.Messages, j.listed.Unacked, j.deleted = q.Messages, q.Unacked, !exists
			stale = stale || j.counted && !j.isStream() && q.Unacked > 0 && j.source.consumers == 0
		}
		if !stale || time.Now().After(deadline) {
			return nil
		}
		if err := wait(ctx, 4*pollInterval); err != nil {
			return err
		}
	}
}

// addLateQueues adds a job for each selected queue that the plan does not have, so that the comparison reports it.
func (m *Migration) addLateQueues(queues []listedQueue) {
	known := make(map[queueName]bool, len(m.jobs))
	for _, j := range m.jobs {
		known[j.queueName] = true
	}
	for _, q := range queues {
		if name := (queueName{q.VHost, q.Name}); !known[name] && m.selects(q) {
			m.jobs = append(m.jobs, &job{queueName: name, listed: q, problem: "it was declared after this run started; migrate again"})
		}
	}
}

func wait(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(d):
		return nil
	}
}

// compare derives a queue's status from its latest counts. It also reports whether Warren's count is accounted for.
func (j *job) compare() (q QueueResult, matches bool) {
	q = QueueResult{VHost: j.vhost, Name: j.name, Status: Complete, Moved: j.Moved, Duplicates: j.Duplicates}
	if !j.counted {
		// A queue that could not be counted is harmless only if it is gone, or is empty and its client declares a new one.
		harmless := j.deleted || j.listed.Messages == 0 && (j.listed.Exclusive || j.isServerNamed())
		if q.Remaining = j.listed.Messages; !harmless || j.Unchecked {
			q.Status, q.Note = Incomplete, j.problem
		}
		return q, false
	}
	q.Remaining, q.InWarren = j.source.messages, j.target.messages
	if !j.isStream() {
		q.Remaining += j.listed.Unacked
	}
	switch extra := j.target.messages - j.Before - j.Moved - j.Duplicates; {
	case !j.Unchecked || extra == 0:
	case extra > 0 && j.Interrupted:
		q.Duplicates += extra
		q.Note = "an interruption caused duplicates; the count includes any messages that other clients published to Warren"
	case extra > 0:
		q.Note = fmt.Sprintf("other clients published %d messages to it in Warren", extra)
	case j.Consumed && !j.atTarget.Stream:
		q.Note = "it has consumers in Warren, so its count cannot be compared; Warren confirmed every moved message"
	default:
		q.Status = Mismatch
		q.Note = fmt.Sprintf("Warren has %d ready messages fewer than expected; check for consumers, TTLs, deduplication, scheduling and retention, "+
			"and for non-persistent messages lost in a restart of the source", -extra)
		return q, false
	}
	switch {
	case q.Remaining == 0:
		q.Note = cmp.Or(j.problem, q.Note)
	case j.problem != "":
		q.Status, q.Note = Incomplete, j.problem
	case j.source.messages == 0:
		q.Status, q.Note = Incomplete, "clients of the source hold unacknowledged messages; stop them and migrate again"
	default:
		q.Status, q.Note = Incomplete, "messages are still arriving at the source; move its publishers to Warren and migrate again"
	}
	return q, true
}
