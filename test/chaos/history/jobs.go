package history

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// Events of the job queues. A job is identified by Seq, and Client is its deduplication ID. Jobs leave a queue only by an acknowledgement.
const (
	// JobQueue declares a fair Queue whose x-max-unacked is Count. No two of its jobs may have the same ID.
	JobQueue Type = "job-queue"
	// JobPublish is recorded when the Outcome of a job's only publish is known. Since is its start, and Key is the fair key. Attempt, if
	// set, names the JobAck that preceded it on the same channel.
	JobPublish Type = "job-publish"
	// JobDeliver records that a worker received a job.
	JobDeliver Type = "job-deliver"
	// JobAck is recorded before a worker acknowledges the delivery that it received at Since. Attempt is unique.
	JobAck Type = "job-ack"
	// JobAudit records the broker's Counts for Queue after the final drain.
	JobAudit Type = "job-audit"
)

// RetrySeparator joins the ID of a running job and a unique name, which gives the Client of a retry. A retry is published with the ID of
// its job, to a queue with the scope waiting.
const RetrySeparator = "~"

const never = time.Duration(math.MaxInt64)

// fairTurns is the number of deliveries that one key may get while the only job of another key waits. One would be fair, but each move of
// the queue restarts the turns, and so does each delivery to a worker that is disconnecting.
const fairTurns = 7

// job is one publish to a job queue. Each time is never if the event did not happen.
type job struct {
	Event                       // the JobPublish
	confirmed, delivered, acked time.Duration
	acks                        []Event
}

// wasStored relies on the final drain, which delivers every job that is left.
func (j *job) wasStored() bool { return j.delivered != never }

// storedBy is the time by which a stored job is known to have been in the queue.
func (j *job) storedBy() time.Duration { return min(j.confirmed, j.delivered) }

func (j *job) String() string {
	return fmt.Sprintf("job %d (ID %s, key %s, sent at %v)", j.Seq, j.Client, j.Key, j.Since)
}

// jobQueue is the history of one job queue.
type jobQueue struct {
	Event       // the JobQueue
	jobs        []*job
	byID, byKey map[string][]*job
	bySeq       map[int]*job
	afterAck    map[int64]*job
	deliveries  []Event
	audit       *Counts
}

func jobQueues(events []Event) (queues []*jobQueue) {
	for _, e := range events {
		if e.Type == JobQueue {
			q := &jobQueue{Event: e, byID: map[string][]*job{}, byKey: map[string][]*job{}, bySeq: map[int]*job{}, afterAck: map[int64]*job{}}
			q.readPublishes(events)
			q.readDeliveries(events)
			queues = append(queues, q)
		}
	}
	return queues
}

func (q *jobQueue) readPublishes(events []Event) {
	for _, e := range events {
		if e.Type != JobPublish || e.Queue != q.Queue {
			continue
		}
		j := &job{Event: e, confirmed: never, delivered: never, acked: never}
		if e.Outcome == OK {
			j.confirmed = e.At
		}
		q.jobs, q.byID[e.Client], q.byKey[e.Key] = append(q.jobs, j), append(q.byID[e.Client], j), append(q.byKey[e.Key], j)
		q.bySeq[e.Seq], q.afterAck[e.Attempt] = j, j
	}
}

func (q *jobQueue) readDeliveries(events []Event) {
	for _, e := range events {
		switch j := q.bySeq[e.Seq]; {
		case e.Queue != q.Queue:
		case e.Type == JobAudit:
			q.audit = e.Counts
		case e.Type == JobDeliver:
			if q.deliveries = append(q.deliveries, e); j != nil {
				j.delivered = min(j.delivered, e.At)
			}
		case e.Type == JobAck && j != nil:
			j.acked, j.acks = min(j.acked, e.At), append(j.acks, e)
		}
	}
}

// checkJobs checks unique jobs, x-max-unacked and x-fair-key. Only the check for starved keys needs a healthy cluster.
func checkJobs(events []Event) (found []Violation) {
	for _, q := range jobQueues(events) {
		unpublished := slices.IndexFunc(q.deliveries, func(e Event) bool { return q.bySeq[e.Seq] == nil })
		switch {
		case unpublished >= 0:
			e := q.deliveries[unpublished]
			found = append(found, violation(Unexpected, e, "%s delivered job %d, which was not published to it", q.Queue, e.Seq))
		case q.audit == nil || len(q.deliveries) == 0:
			found = append(found, violation(Incomplete, q.Event, "%s has no delivery or was not audited", q.Queue))
		case q.audit.Held > 0:
			found = append(found, violation(Stuck, q.Event, "%s still holds %d jobs after the final drain", q.Queue, q.audit.Held))
		default:
			found = slices.Concat(found, q.checkDrops(), q.checkUnique(), q.checkUnacked(), q.checkOrder(), q.checkTurns(healthyPeriods(events)))
		}
	}
	return found
}

// checkDrops requires a reason for each confirmed job that was never delivered: another job may have held its ID during the publish.
func (q *jobQueue) checkDrops() (found []Violation) {
	for _, j := range q.jobs {
		if j.confirmed != never && !j.wasStored() && !q.retriesRequeued(j) && !slices.ContainsFunc(q.byID[j.Client], func(holder *job) bool { return q.mayBlock(holder, j) }) {
			found = append(found, violation(Lost, j.Event, "%s confirmed %s and never delivered it, although its ID was free", q.Queue, j))
		}
	}
	return found
}

// retriesRequeued reports whether j is the retry of a job that was delivered again. That job or its other retry may have been waiting.
func (q *jobQueue) retriesRequeued(j *job) bool {
	id, _, isRetry := strings.Cut(j.Client, RetrySeparator)
	deliveries := 0
	for _, e := range q.deliveries {
		if isRetry && q.bySeq[e.Seq].Client == id {
			deliveries++
		}
	}
	return deliveries > 1
}

// mayBlock reports whether holder may have been in the queue when j arrived.
//
// The holder has left if a later job with its ID was stored, or if none of its acknowledgements can still take effect. An acknowledgement
// takes effect before the next publish on its channel, or never. Without a confirm for that publish, it may take effect at any time.
func (q *jobQueue) mayBlock(holder, j *job) bool {
	if !holder.wasStored() || holder.Since > j.confirmed {
		return false
	}
	replaced := slices.ContainsFunc(q.byID[j.Client], func(next *job) bool {
		return next.wasStored() && next.Since > holder.storedBy() && next.storedBy() < j.Since
	})
	return !replaced && slices.ContainsFunc(holder.acks, func(ack Event) bool {
		next := q.afterAck[ack.Attempt]
		return next == nil || (next != j && next.confirmed >= j.Since)
	})
}

// checkUnique finds two jobs with one ID that were both stored, while neither had been acknowledged.
func (q *jobQueue) checkUnique() (found []Violation) {
	for _, jobs := range q.byID {
		for i, a := range jobs {
			for _, b := range jobs[:i] {
				if at := max(a.storedBy(), b.storedBy()); a.wasStored() && b.wasStored() && at < min(a.acked, b.acked) {
					found = append(found, violation(StoredTwice, Event{At: at}, "%s held both %s and %s", q.Queue, b, a))
				}
			}
		}
	}
	return found
}

// checkUnacked counts the deliveries that workers held at once. Like checkKeyOwners, it counts only jobs that were acknowledged exactly
// once. If the broker has taken a job back from an evicted or disconnected worker, another worker acknowledges it too.
func (q *jobQueue) checkUnacked() (found []Violation) {
	var certain, held []Event
	for _, j := range q.jobs {
		if len(j.acks) == 1 {
			certain = append(certain, j.acks[0])
		}
	}
	slices.SortStableFunc(certain, func(a, b Event) int { return cmp.Compare(a.Since, b.Since) })
	for _, ack := range certain {
		held = append(slices.DeleteFunc(held, func(other Event) bool { return other.At <= ack.Since }), ack)
		if len(held) > q.Count {
			found = append(found, violation(TooManyUnacked, Event{At: ack.Since}, "%s delivered job %d through n%d, while workers held %d others, such as job %d on n%d",
				q.Queue, ack.Seq, ack.Node, len(held)-1, held[0].Seq, held[0].Node))
		}
	}
	return found
}

// checkOrder checks the order within each key. When a job is delivered, each earlier job of its key must be acknowledged or on its way to
// a worker, and the limit bounds the number of the latter. With a limit of 1, the order is therefore strict, even across workers.
func (q *jobQueue) checkOrder() (found []Violation) {
	for _, j := range q.jobs {
		var passed []*job
		for _, earlier := range q.byKey[j.Key] {
			if earlier.wasStored() && earlier.storedBy() < j.Since && earlier.acked > j.delivered {
				passed = append(passed, earlier)
			}
		}
		if len(passed) >= q.Count {
			found = append(found, violation(KeyReordered, Event{At: j.delivered}, "%s delivered %s before these were acknowledged: %v", q.Queue, j, passed))
		}
	}
	return found
}

// checkTurns finds a job that has a key to itself, and that waited behind the backlog of another key in a healthy cluster.
func (q *jobQueue) checkTurns(healthy periods) (found []Violation) {
	for _, j := range q.jobs {
		if len(q.byKey[j.Key]) > 1 || !j.wasStored() {
			continue
		}
		turns := map[string]int{}
		for _, e := range q.deliveries {
			if e.At <= j.confirmed || e.At >= j.delivered || !healthy.cover(j.confirmed, e.At) {
				continue
			}
			key := q.bySeq[e.Seq].Key
			if turns[key]++; turns[key] == fairTurns+1 {
				found = append(found, violation(KeyStarved, e, "%s delivered %d jobs of key %s while %s waited", q.Queue, turns[key], key, j))
			}
		}
	}
	return found
}

// JobStats shows how much the checks of the job queues had to check.
type JobStats struct {
	Stored, Dropped int // jobs that were delivered, and confirmed jobs that were not
	Republished     int // confirmed publishes that followed an acknowledgement
	Quiet           int // jobs that had a key to themselves, and that were confirmed and delivered in one healthy period
}

// MeasureJobs summarizes the events of the job queues.
func MeasureJobs(events []Event) (s JobStats) {
	healthy := healthyPeriods(events)
	count := func(n *int, applies bool) {
		if applies {
			*n++
		}
	}
	for _, q := range jobQueues(events) {
		for _, j := range q.jobs {
			confirmed := j.confirmed != never
			count(&s.Stored, j.wasStored())
			count(&s.Dropped, confirmed && !j.wasStored())
			count(&s.Republished, confirmed && j.Attempt != 0)
			count(&s.Quiet, confirmed && j.wasStored() && len(q.byKey[j.Key]) == 1 && healthy.cover(j.confirmed, j.delivered))
		}
	}
	return s
}
