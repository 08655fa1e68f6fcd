package doctor

import (
	"fmt"
	"slices"

	"github.com/warrenmq/warren/broker/queue"
)

const (
	// ManyHeld is the number of unacknowledged messages per consumer from which a fair queue's backlog may be waiting in its consumers.
	ManyHeld = 100
	// manyIDs is the number of IDs up to which a queue accepts jobs even if its queue group is at its limit.
	manyIDs = 100
)

// Jobs holds the facts about a queue's unique jobs, its limit on unacknowledged messages, and its fair key. See leader.JobStats.
type Jobs struct {
	IDs, GroupIDs uint64 // the deduplication IDs of the queue and of its queue group; 0 without unique jobs
	Duplicates    uint64 // dropped since a message last left the queue
	DropsRunning  bool

	MaxUnacked uint64
	AtLimit    bool

	Fair, ShortOfMemory bool
	Unscanned           uint64
	FairKeyIgnored      bool // because of a group key
}

// NearIDLimit reports whether a queue with unique jobs has used 90% of its own limit on IDs, or of its queue group's.
func NearIDLimit(ids, groupIDs uint64) bool {
	return ids >= queue.MaxDeduplicationSize/10*9 || (ids >= manyIDs && groupIDs >= queue.MaxDeduplicationIDs/10*9)
}

// stallKinds are the findings that explain why no message leaves a queue.
var stallKinds = []string{"queue_paused", "redelivery_loop", "no_consumers", "consumers_not_acknowledging", "deliveries_stalled"}

// backlogged reports whether messages have been ready for stalledFor seconds.
func (q *Queue) backlogged() bool {
	return q.Samples[0].Ready > q.Delayed && q.always(stalledFor, func(s Sample) bool { return s.Ready > 0 })
}

func (q *Queue) limitUsedUp() bool {
	return q.Jobs.MaxUnacked > 0 && len(q.Samples) > 0 && q.Samples[0].Unacked >= q.Jobs.MaxUnacked
}

// waitsForLimit reports whether only max-unacked keeps a backlog from consumers with credit, or from workers whose polls find nothing.
func (q *Queue) waitsForLimit() bool {
	refusesPolls := q.limitUsedUp() && !q.Paused && q.increase(stalledFor, func(s Sample) uint64 { return s.EmptyGets }) > 0
	return (q.Jobs.AtLimit || refusesPolls) && q.backlogged()
}

// nothingLeaves reports whether the queue has kept all its messages for stalledFor seconds.
func (q *Queue) nothingLeaves() bool {
	before := q.Samples[stalledFor].length()
	return before > 0 && q.increase(stalledFor, acked) == 0 && q.Samples[0].length() >= before+q.increase(stalledFor, published)
}

// hoarded reports whether the consumers of a fair queue work, but hold more messages than they finish in stalledFor seconds. The fair order
// does not apply to delivered messages, so a quiet key's message waits behind them. max-unacked would limit them on purpose.
func (q *Queue) hoarded(notDue uint64) bool {
	if !q.Jobs.Fair || q.Jobs.MaxUnacked > 0 || q.Consumers == 0 || len(q.Samples) <= Window {
		return false
	}
	finished := q.increase(stalledFor, acked)
	least := notDue + max(finished, ManyHeld*uint64(q.Consumers))
	return finished > 0 && q.always(stalledFor, func(s Sample) bool { return s.Unacked >= least })
}

// jobFindings reports the settings that hold the queue back. flows are its other findings, and state is the evidence that they share.
func (q *Queue) jobFindings(flows []Finding, notDue uint64, state []string) (found []Finding) {
	report := func(kind, cause string, history int, predicate, remedy string, evidence ...string) {
		f := q.finding(kind, predicate, remedy, slices.Concat(evidence, state)...)
		f.Cause, f.history = cause, history
		found = append(found, f)
	}
	j, stalled := &q.Jobs, slices.ContainsFunc(flows, func(f Finding) bool { return slices.Contains(stallKinds, f.Kind) })
	if !stalled && q.waitsForLimit() {
		evidence := []string{fmt.Sprintf("Its max-unacked is %d. Messages have been waiting for at least %d s, although workers could take more.", j.MaxUnacked, stalledFor)}
		if notDue > 0 {
			evidence = append(evidence, fmt.Sprintf("Consumers hold %s until due, and these count toward the limit.", count(notDue, "task")))
		}
		report("unacked_limit_reached", "", stalledFor, "is held back by its limit on unacknowledged messages",
			"Raise max-unacked, or make the jobs faster. The lowest value of the argument and the policies applies. If the backlog is intended, silence this finding with the policy key silence-findings.",
			evidence...)
	}
	if stalled && j.Duplicates > 0 && q.nothingLeaves() {
		report("unique_jobs_blocked", "stuck_jobs", stalledFor, "drops new jobs as duplicates of jobs that are stuck",
			"Fix the queue's other finding, or delete the stuck messages, which frees their IDs. Publishers do not notice the dropped jobs.",
			fmt.Sprintf("No message has left it for at least %d s, and it has dropped %s since the last one left.", stalledFor, count(j.Duplicates, "duplicate")))
	}
	if NearIDLimit(j.IDs, j.GroupIDs) {
		report("unique_jobs_blocked", "id_limit", 0, "is at or near its limit of deduplication IDs",
			"Consume or purge messages, or spread the jobs over more queues and queue groups. At either limit, the queue refuses publishes.",
			fmt.Sprintf("It holds %d of at most %d IDs, and its queue group holds %d of at most %d.", j.IDs, queue.MaxDeduplicationSize, j.GroupIDs, queue.MaxDeduplicationIDs))
	}
	switch {
	case j.FairKeyIgnored && q.backlogged():
		report("fairness_limited", "group_key", stalledFor, "ignores its fair-key",
			"Remove either group-key or fair-key. The queue's Settings tab in the management UI shows where each is set.",
			"It also has a group-key, and message groups choose the next message themselves.")
	case j.ShortOfMemory && q.backlogged():
		report("fairness_limited", "memory", stalledFor, "is fair only among its oldest messages",
			"Consume or purge messages, free memory on the node of its leader, or move the queue to another node.",
			fmt.Sprintf("The memory budget keeps its leader from reading the keys of about %s.", count(j.Unscanned, "message")))
	case q.hoarded(notDue) && slices.ContainsFunc(q.ConsumedBy, func(c Client) bool { return c.Prefetch == 0 }):
		report("fairness_limited", "no_prefetch", stalledFor, "has consumers without a prefetch limit, which defeats its fair-key",
			"Give the consumers a small prefetch limit, or set max-unacked on the queue.",
			fmt.Sprintf("Its consumers hold more messages than they acknowledge in %d s, and a new message of any key waits behind those.", stalledFor))
	}
	return found
}

// runningJobNotes names the queues that drop copies of running jobs. That is no finding, because the scope queued asks for it.
func runningJobNotes(queues []Queue) (notes []string) {
	for i := range queues {
		if q := &queues[i]; q.Jobs.DropsRunning {
			notes = append(notes, fmt.Sprintf("Queue %q in vhost %q has dropped a copy of a running job in the last hour. If its workers retry by "+
				"publishing, as Celery does, those retries are lost: set deduplication-scope to waiting.", q.Name, q.VHost))
		}
	}
	return notes
}

// explainByUnackedLimits adds max-unacked to the findings about hung consumers, because their messages keep the other consumers waiting.
func explainByUnackedLimits(found []Finding, queues queueIndex) {
	for i := range found {
		f := &found[i]
		if q := queues.get(f.VHost, f.Queue); f.Kind == "consumers_not_acknowledging" && q.limitUsedUp() {
			f.Evidence = append(f.Evidence, fmt.Sprintf("The held messages use up the queue's max-unacked of %d, which limits all its consumers.", q.Jobs.MaxUnacked))
		}
	}
}
