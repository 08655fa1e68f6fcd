package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/cmd/control"
)

const (
	unackedProblem  = "clients of the source hold unacknowledged messages; stop them and migrate again"
	withheldProblem = "the source holds pending dead letters or delayed messages, which no client can read; " +
		"bind a queue that accepts them to its dead-letter exchange, or wait until they are due, and migrate again"
	acceptRemedy = "; if that is expected, migrate again with --accept-missing"
)

// expectation describes a source queue at the start of the run. The result must account for all messages in that queue.
type expectation struct {
	messages int64 // message count, including messages moved by earlier runs
	shared   bool  // whether other clients have consumed from the queue during this run
	surveyed bool
}

// compare derives a queue's status from its latest counts, and reports whether the count in Warren is as expected.
func (j *job) compare() (q QueueResult, matches bool) {
	q = QueueResult{VHost: j.vhost, Name: j.name, Status: Complete, Moved: j.Moved, Duplicates: j.Duplicates}
	switch t := j.listed.totals; {
	case j.deleted:
		if gone := j.expected.messages - j.Moved; gone > 0 || j.Unchecked {
			q.Missing = max(gone, 0)
			q.add(Incomplete, fmt.Sprintf("it was deleted at the source during this run, and %d of its messages were not moved", q.Missing))
		}
		return q, false
	case !j.counted:
		q.Remaining, q.Uncounted = j.listed.Messages, !t.known()
		// Report a skipped queue as incomplete, unless it is known to be empty and is exclusive or server-named. Clients redeclare such
		// queues themselves.
		if q.Uncounted || q.Remaining > 0 || j.Unchecked || (!j.listed.Exclusive && !j.isServerNamed()) {
			q.add(Incomplete, j.problem)
		}
		return q, false
	}
	q.InWarren = j.target.messages
	j.checkSource(&q)
	q.add(Complete, j.Conversion)
	if j.isStream() {
		j.checkGaps(&q)
		j.checkCopy(&q)
	} else if !q.Uncounted {
		j.reconcile(&q)
	}
	matches = !j.Unchecked || j.checkTarget(&q)
	return q, matches
}

// add appends a note to the result, and sets the result's status if the given status is worse than the current one.
func (q *QueueResult) add(status Status, note string) {
	if q.Status == Complete || status == Mismatch {
		q.Status = status
	}
	if q.Note != "" && note != "" {
		q.Note += "; "
	}
	q.Note += note
}

// checkSource checks that the source queue is empty according to both AMQP and the HTTP API.
func (j *job) checkSource(q *QueueResult) {
	t := j.listed.totals
	q.Remaining = max(t.all(), j.source.messages+t.Unacked.n)
	q.Uncounted = !j.isStream() && !t.known()
	var reason string
	switch {
	case j.source.messages > 0:
		reason = "messages are still arriving at the source; move its publishers to Warren and migrate again"
	case j.isStream():
	case q.Uncounted:
		reason = "the source does not report its total number of messages; check that its node is running, and migrate again"
	case t.Unacked.n > 0:
		reason = unackedProblem
	case t.withheld() > 0:
		reason = withheldProblem
	case j.source.consumers > 0:
		reason = "it still has consumers at the source; stop them, including shovels and federation links, and migrate again"
	case q.Remaining > 0:
		reason = "the source's HTTP API still reports messages that it does not deliver; migrate again"
	}
	if reason == "" {
		q.add(Complete, j.problem)
	} else {
		q.add(Incomplete, cmp.Or(j.problem, reason))
	}
}

// reconcile reports the messages that disappeared from the source during the run without being moved.
func (j *job) reconcile(q *QueueResult) {
	switch gone := j.expected.messages - j.Moved - q.Remaining; {
	case gone <= 0:
	case j.expected.shared || j.drainsItself():
		q.add(Complete, fmt.Sprintf("%d messages were consumed, expired or dead-lettered at the source during this run", gone))
	default:
		q.Missing += gone
		q.add(Mismatch, fmt.Sprintf("%d messages left the source during this run without being moved; they may have expired or been purged", gone))
	}
}

func (j *job) drainsItself() bool { return j.atSource.DeadLetters || j.atSource.MessageTTL.Set }

func (j *job) checkGaps(q *QueueResult) {
	gaps := j.gaps()
	q.Missing += gaps
	note := fmt.Sprintf("the source did not deliver %d of its offsets", gaps)
	cause := ", which are compressed messages that only a stream client can read, stored consumer offsets, or messages that retention removed"
	if j.overStreamProtocol {
		cause = ", because retention removed them before they were copied"
	}
	if gaps > j.AcceptedGaps && !j.acceptMissing {
		q.Remaining += gaps
		q.add(Incomplete, note+cause+acceptRemedy)
	} else if gaps > 0 {
		q.add(Complete, note)
	}
}

// checkTarget reports whether the counts in Warren are consistent with the number of moved messages.
func (j *job) checkTarget(q *QueueResult) (matches bool) {
	reasons, lost := j.dropped()
	if reasons != "" {
		q.add(Complete, "Warren has dropped messages from it ("+reasons+")")
	}
	switch extra := j.surplus(); {
	case extra == 0:
	case extra > 0 && j.Interrupted:
		q.Duplicates += extra
		q.add(Complete, "an interruption caused duplicates; the count includes any other messages that reached the queue in Warren")
	case extra > 0:
		q.add(Complete, fmt.Sprintf("%d other messages were published or dead-lettered to it in Warren", extra))
	case j.hasLedgers():
		lost -= extra
		q.add(Complete, fmt.Sprintf("Warren has stored %d messages fewer than left the source; the queue may have been deleted in Warren, "+
			"or the source may have lost messages during an interruption", -extra))
	case (j.Consumed || j.atTarget.DeadLetters) && !j.atTarget.Stream:
		q.add(Complete, "it has consumers or a dead-letter exchange in Warren, so its count cannot be compared; Warren confirmed every moved message")
	default:
		lost -= extra
		q.add(Complete, fmt.Sprintf("Warren has %d ready messages fewer than expected; check for consumers, TTLs, deduplication, scheduling and retention, "+
			"and for non-persistent messages lost in a restart of the source", -extra))
	}
	q.Missing += lost
	if lost == 0 || j.acceptMissing {
		return true
	}
	q.Status, q.Note = Mismatch, q.Note+acceptRemedy
	return false
}

// ledger holds a Warren queue's counters of received and dropped messages. Unlike the queue length, the counters do not decrease when
// messages are consumed or dead-lettered.
type ledger struct {
	Stored      int64            `json:"stored"`
	Discarded   map[string]int64 `json:"discarded"`
	DeadLetters map[string]int64 `json:"dead_letters"`
}

// ledger fetches a queue's message counters. It returns nil if the cluster does not keep these counters yet.
func (b *broker) ledger(ctx context.Context, name queueName) (*ledger, error) {
	if b.level < level.Fourth {
		return nil, nil
	}
	var q struct {
		Messages statistic
		Ledger   *ledger
	}
	switch err := b.get(ctx, control.Path("queues", name.vhost, name.name)+"?columns=messages,ledger", &q); {
	case err != nil:
		return nil, err
	case !q.Messages.known:
		return nil, errors.New("it has no leader in Warren; migrate again when the cluster is healthy")
	case q.Ledger == nil && q.Messages.n == 0: // the queue has never had a message
		return &ledger{}, nil
	}
	return q.Ledger, nil
}

// setBaseline records Warren's message counts before messages are moved, for the final comparison. If messages moved earlier have not been
// verified yet, it keeps the old baseline, so that the comparison covers them too.
func (v *mover) setBaseline(ctx context.Context, j *job) (err error) {
	if j.Unchecked {
		return nil
	}
	if j.Ledger, err = v.target.ledger(ctx, j.queueName); err != nil {
		return err
	}
	if j.Ledger != nil {
		j.Ledger.Stored -= j.Moved + j.Duplicates
	}
	j.Before, j.Unchecked = j.target.messages-j.Moved-j.Duplicates, true
	return nil
}

func (j *job) hasLedgers() bool { return j.Ledger != nil && j.targetLedger != nil }

// surplus returns the number of messages received by Warren minus the number moved. A negative result means that messages are missing.
func (j *job) surplus() int64 {
	if j.hasLedgers() {
		return j.targetLedger.Stored - j.Ledger.Stored - j.Moved - j.Duplicates
	}
	return j.target.messages - j.Before - j.Moved - j.Duplicates
}

// dropped describes, by reason, the messages that the Warren queue has dropped since setBaseline. It also returns how many of them are
// lost. A message does not count as lost if a consumer rejected it, or if it would also have expired at the source.
func (j *job) dropped() (reasons string, lost int64) {
	if !j.hasLedgers() {
		return "", 0
	}
	var list []string
	add := func(now, before map[string]int64) {
		for _, reason := range slices.Sorted(maps.Keys(now)) {
			n := now[reason] - before[reason]
			if n <= 0 || reason == "pending" || reason == "confirmed" {
				continue
			}
			list = append(list, fmt.Sprintf("%s: %d", reason, n))
			if intended := reason == "rejected" || (reason == "expired" && j.expiresAsAtSource()); !intended {
				lost += n
			}
		}
	}
	add(j.targetLedger.Discarded, j.Ledger.Discarded)
	add(j.targetLedger.DeadLetters, j.Ledger.DeadLetters)
	return strings.Join(list, ", "), lost
}

func (j *job) expiresAsAtSource() bool {
	source, target := j.atSource.MessageTTL, j.atTarget.MessageTTL
	return !j.atSource.DeadLetters && (!target.Set || (source.Set && source.N <= target.N))
}
