package migrate

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"time"

	"github.com/warrenmq/warren/cmd/control"
)

const (
	// sampleInterval is slightly longer than RabbitMQ's sampling interval for the lengths of quorum queues and streams.
	sampleInterval = 6 * time.Second
	// sampleTimeout is how long to wait for the HTTP API and AMQP to agree on a queue's length. After that, the queue is reported as
	// incomplete.
	sampleTimeout = 15 * time.Second
)

// statistic is an optional number in the HTTP API. It may be absent, null or an empty string.
type statistic struct {
	n     int64
	known bool
}

func (s *statistic) UnmarshalJSON(text []byte) error {
	var n *int64
	*s = (statistic{})
	if json.Unmarshal(text, &n) == nil && n != nil && *n >= 0 {
		*s = statistic{*n, true}
	}
	return nil
}

// totals holds a queue's message counts, including messages not visible over AMQP.
type totals struct {
	VHost, Name, State string

	Messages    statistic `json:"messages"` // in RabbitMQ, this includes pending dead letters
	Ready       statistic `json:"messages_ready"`
	Unacked     statistic `json:"messages_unacknowledged"`
	Scheduled   statistic `json:"messages_scheduled"` // reported only if the source is Warren
	DeadLetters statistic `json:"messages_dlx"`       // reported only if the source is Warren
}

const totalsColumns = "?columns=vhost,name,state,messages,messages_ready,messages_unacknowledged,messages_scheduled,messages_dlx"

func (t totals) known() bool {
	return t.Messages.known && !slices.Contains([]string{"down", "crashed", "stopped", "minority"}, t.State)
}

func (t totals) all() int64 {
	return max(t.Messages.n, t.Ready.n+t.Unacked.n+t.Scheduled.n+t.DeadLetters.n)
}

// withheld counts the messages that cannot be consumed: pending dead letters and scheduled messages not yet due.
func (t totals) withheld() int64 { return t.all() - t.Ready.n - t.Unacked.n }

// totalsQuery returns a query string that bypasses RabbitMQ's statistics database. That database lags and can be disabled. With this query,
// a classic queue reports its current counts, and a quorum queue reports its latest sample.
func (b *broker) totalsQuery() string {
	if b.isWarren() {
		return totalsColumns
	}
	return totalsColumns + "&disable_stats=true&enable_queue_totals=true"
}

// sourceQueues lists the selected queues with their message totals. Streams have no totals.
//
// A listing with totalsQuery is unreliable: RabbitMQ silently omits slow queues, and the request fails if a node stops. So sourceQueues
// gets the queue names from a separate listing, and fetches missing totals one queue at a time.
func (m *Migration) sourceQueues(ctx context.Context) ([]listedQueue, error) {
	queues, err := m.source.queues(ctx)
	if err != nil {
		return nil, err
	}
	queues = slices.DeleteFunc(queues, func(q listedQueue) bool { return !m.selects(q) })
	var list []totals
	if err := m.source.get(ctx, control.Path("queues")+m.source.totalsQuery(), &list); err != nil && !hasStatus(err, http.StatusInternalServerError) {
		return nil, err
	}
	byName := make(map[queueName]totals, len(list))
	for _, t := range list {
		byName[queueName{t.VHost, t.Name}] = t
	}
	for i := range queues {
		q := &queues[i]
		if q.Type == "stream" {
			continue
		}
		q.totals = byName[queueName{q.VHost, q.Name}]
		if q.totals.Name == "" {
			err := m.source.get(ctx, control.Path("queues", q.VHost, q.Name)+m.source.totalsQuery(), &q.totals)
			if err != nil && !hasStatus(err, http.StatusNotFound) && !hasStatus(err, http.StatusInternalServerError) {
				return nil, err
			}
		}
		if q.totals.known() {
			q.Messages = q.totals.all()
		}
	}
	return queues, nil
}

// isSampled reports whether the queue length reported by the source can be up to sampleInterval old.
func (m *Migration) isSampled(j *job) bool {
	return !m.source.isWarren() && (j.isStream() || j.listed.Type == "quorum")
}

// awaitTotals updates the jobs' totals. It waits until the source's statistics reflect the last moved message.
func (m *Migration) awaitTotals(ctx context.Context) error {
	for began := time.Now(); ; {
		waited := time.Since(began)
		queues, err := m.sourceQueues(ctx)
		if err != nil {
			return err
		}
		m.updateJobs(queues)
		if !slices.ContainsFunc(m.jobs, func(j *job) bool { return j.counted && m.isSampled(j) && j.needsNewerSample(waited) }) {
			return nil
		}
		if err := pause(ctx, 4*pollInterval); err != nil {
			return err
		}
	}
}

func (j *job) needsNewerSample(waited time.Duration) bool {
	t := j.listed.totals
	contradicts := !j.isStream() && j.source.consumers == 0 && (!t.known() || t.all() > j.source.messages)
	return waited < sampleInterval || (contradicts && waited < sampleTimeout)
}

// updateJobs updates the jobs from a fresh list of the source's queues. Each new queue gets a job, so that it appears in the final
// comparison.
func (m *Migration) updateJobs(queues []listedQueue) {
	unseen := make(map[queueName]*job, len(m.jobs))
	for _, j := range m.jobs {
		unseen[j.queueName] = j
	}
	for _, q := range queues {
		name := queueName{q.VHost, q.Name}
		if j := unseen[name]; j != nil {
			j.listed, j.deleted = q, false
		} else {
			m.jobs = append(m.jobs, &job{queueName: name, listed: q, problem: "it was declared after this run started; migrate again"})
		}
		delete(unseen, name)
	}
	for _, j := range unseen {
		j.deleted, j.counted = true, false
	}
}
