package workload

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/test/chaos/history"
)

// The virtual host of a JobRound, and its queue with unique jobs.
const (
	JobsVHost       = "jobs"
	UniqueJobsQueue = "unique-jobs"
)

const (
	jobIDs          = 6  // the IDs that the publishers of unique jobs compete for
	jobBacklog      = 20 // the jobs that wait under the busy key; a queue that ignored keys would serve them all before a quiet key
	jobWorkers      = 3  // per queue, and more than its limit
	jobBackupPeriod = 4 * time.Second
	// jobCalm is how long the clients go on after the last recovery. The periods between faults are often too short to show a starved key.
	jobCalm = 2 * time.Second
)

// jobQueue is a fair queue with x-max-unacked.
type jobQueue struct {
	name    string
	limit   int
	unique  bool
	waiting bool          // the queue has the scope waiting
	work    time.Duration // the longest time that a worker holds a job
	backlog atomic.Int64  // confirms minus acknowledgements
}

// JobRound is the workload for unique jobs, x-max-unacked and x-fair-key. A campaign starts it on a healthy cluster, injects faults, and
// calls Audit after recovery.
//
// One queue has all three features. Its workers acknowledge a job and publish its ID again, while a publisher sends the same few IDs.
// The other queue has a backlog under one key, and occasional jobs with a key of their own. In half of the rounds, it has the scope
// waiting, and its workers retry jobs by publishing their IDs before they acknowledge them.
type JobRound struct {
	// Backup is a random one of the backups of JobsVHost that were taken under load, or nil. Read it after Audit.
	Backup []byte

	c            *Clients
	unique, fair jobQueue
	numbers      atomic.Int64 // for jobs and acknowledgements
	stop         context.CancelFunc
	running      sync.WaitGroup
}

// JobIDs returns the IDs that are published to UniqueJobsQueue. The body of a job starts with its ID and a space.
func JobIDs() (ids []string) {
	for i := range jobIDs {
		ids = append(ids, fmt.Sprint("id", i))
	}
	return ids
}

// StartJobRound creates the queues and starts their clients. The caller must call Audit.
func (c *Clients) StartJobRound(ctx context.Context) (*JobRound, error) {
	r := &JobRound{
		c:      c,
		unique: jobQueue{name: UniqueJobsQueue, limit: 2, unique: true, work: 600 * time.Millisecond},
		fair:   jobQueue{name: "fair-jobs", limit: 1, work: 250 * time.Millisecond, waiting: oneIn(c.random("job scope"), 2)},
	}
	if err := c.retry(ctx, func() error { return r.create(ctx) }); err != nil {
		return nil, fmt.Errorf("create the job queues: %w", err)
	}
	ctx, r.stop = context.WithCancel(ctx)
	for _, q := range r.queues() {
		c.rec.Record(history.Event{Type: history.JobQueue, Queue: q.name, Count: q.limit})
		r.running.Go(func() { r.newClient(q, "publisher").run(ctx, (*jobClient).produce) })
		for i := range jobWorkers {
			r.running.Go(func() { r.newClient(q, fmt.Sprint("worker", i)).run(ctx, (*jobClient).work) })
		}
	}
	r.running.Go(func() { r.takeBackups(ctx) })
	return r, nil
}

func (r *JobRound) queues() []*jobQueue { return []*jobQueue{&r.unique, &r.fair} }

func (r *JobRound) anyNode(rng *rand.Rand) int { return 1 + rng.IntN(len(r.c.hosts)) }

func (r *JobRound) create(ctx context.Context) error {
	if err := r.c.createVHost(ctx, JobsVHost); err != nil {
		return err
	}
	err := r.c.callJSON(ctx, 1, http.MethodPut, "/api/permissions/"+JobsVHost+"/guest", object{"configure": ".*", "write": ".*", "read": ".*"}, nil)
	rng := r.c.random("job queues")
	for _, q := range r.queues() {
		args := amqp.Table{"x-max-unacked": q.limit, "x-fair-key": "header:" + groupHeader}
		if q.unique {
			args["x-message-deduplication"], args["x-deduplication-scope"] = true, "queued"
		} else if q.waiting {
			args["x-message-deduplication"], args["x-deduplication-scope"] = true, "waiting"
		}
		err = errors.Join(err, r.c.requestVHost(ctx, r.anyNode(rng), JobsVHost, func(ch *amqp.Channel) error {
			_, err := ch.QueueDeclare(q.name, true, false, false, false, args)
			return err
		}))
	}
	return err
}

func (r *JobRound) takeBackups(ctx context.Context) {
	rng := r.c.random("job backups")
	for taken := 0; sleep(ctx, between(rng, jobBackupPeriod/4, jobBackupPeriod)); {
		file, err := r.c.roundTrip(ctx, r.anyNode(rng), http.MethodGet, "/api/warren/backup?vhost="+JobsVHost, "")
		if err != nil || !isCompleteBackup(file) { // faults make backups fail
			continue
		}
		if taken++; oneIn(rng, taken) {
			r.Backup = file
		}
	}
}

func isCompleteBackup(file []byte) bool {
	r, err := backup.NewReader(bytes.NewReader(file))
	for err == nil {
		_, err = r.Next()
	}
	return r != nil && err == io.EOF
}

// Audit stops the clients, consumes all jobs, and records each queue's message counters.
func (r *JobRound) Audit(ctx context.Context) {
	sleep(ctx, jobCalm)
	r.stop()
	r.running.Wait()
	for _, q := range r.queues() {
		r.running.Go(func() { r.drain(ctx, q) })
	}
	r.running.Wait()
}

// drain consumes until two consecutive readings show an empty queue. On a timeout, the history checks report the last reading.
func (r *JobRound) drain(ctx context.Context, q *jobQueue) {
	draining, stop := context.WithCancel(ctx)
	defer stop()
	r.running.Go(func() { r.newClient(q, "drain").run(draining, (*jobClient).drain) })
	audit := history.Event{Type: history.JobAudit, Queue: q.name}
	for empty, deadline := 0, time.Now().Add(r.c.limit(stepLimit)); empty < 2 && time.Now().Before(deadline) && sleep(ctx, auditPeriod); {
		var state struct{ Ledger *history.Counts }
		if err := r.c.callJSON(ctx, 1, http.MethodGet, "/api/queues/"+JobsVHost+"/"+q.name, nil, &state); err != nil {
			audit.Detail = err.Error()
		}
		if audit.Counts, empty = state.Ledger, empty+1; audit.Counts == nil || audit.Counts.Held > 0 {
			empty = 0
		}
	}
	r.c.rec.Record(audit)
}
