package history

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// Kind classifies a violation.
type Kind string

// The kinds of violations.
const (
	Lost              Kind = "lost"
	Stuck             Kind = "stuck"
	Stalled           Kind = "stalled"
	Flapping          Kind = "flapping"
	WrongReadiness    Kind = "wrong-readiness"
	Reordered         Kind = "reordered"
	Duplicate         Kind = "unflagged-duplicate"
	AckIgnored        Kind = "redelivered-after-ack"
	Canceled          Kind = "consumer-canceled"
	SlowRecovery      Kind = "slow-recovery"
	UncleanStart      Kind = "unclean-start"
	Repeated          Kind = "qos2-duplicate"
	SessionLost       Kind = "session-lost"
	StaleRetained     Kind = "stale-retained"
	ProtocolError     Kind = "protocol-error"
	Unexpected        Kind = "unexpected-message"
	ExpiredEarly      Kind = "expired-early"
	StoredTwice       Kind = "stored-twice"
	HalfCommit        Kind = "half-commit"
	WrongCommitResult Kind = "wrong-commit-result"
	KeyReordered      Kind = "key-reordered"
	KeyShared         Kind = "key-shared"
	DeliveredEarly    Kind = "delivered-early"
	DeliveredLate     Kind = "delivered-late"
	CancelIgnored     Kind = "cancel-ignored"
	BrowseSkipped     Kind = "browse-skipped"
	PauseIgnored      Kind = "pause-ignored"
	TwoActive         Kind = "two-active-consumers"
	StreamOffset      Kind = "stream-offset"
	QuotaExceeded     Kind = "quota-exceeded"
	QueueDropped      Kind = "transient-queue-dropped"
	NotLinearizable   Kind = "not-linearizable"
	WrongPace         Kind = "wrong-pace"
	WrongLedger       Kind = "wrong-ledger"
	WrongTracking     Kind = "wrong-tracking"
	WrongVerdict      Kind = "wrong-verdict"
	WrongFiles        Kind = "wrong-segment-files"
	Diverged          Kind = "digests-differ"
	Crashed           Kind = "unexplained-exit"
	Incomplete        Kind = "incomplete"
)

// Violation is one broken guarantee.
type Violation struct {
	Kind   Kind          `json:"kind"`
	At     time.Duration `json:"at_ns"`
	Detail string        `json:"detail"`

	copy copyID // the message that is overdue, if any
}

func violation(kind Kind, e Event, format string, args ...any) Violation {
	return Violation{Kind: kind, At: e.At, Detail: fmt.Sprintf(format, args...)}
}

// Check returns all violations in a history, earliest first.
func Check(events []Event) []Violation {
	if isUntimed(events) {
		events = withoutStalledRecoveries(events)
	}
	final := NewLedger()
	for _, e := range events {
		final.Apply(e)
	}
	found := slices.Concat(
		checkDeadlines(events, final), checkOrigins(events, final), checkDuplicates(events, final),
		checkOrder(events, final), checkStreams(events, final), checkSingleActive(events, final),
		checkExactlyOnce(events, final), checkSessionOrder(events, final), checkSessions(events), checkRetained(events, final),
		checkStoredOnce(events), checkTransactions(events, final), checkKeyOrder(events, final), checkKeyOwners(events, final),
		checkSchedules(events, final), checkBrowsers(events, final), checkPauses(events, final), checkRates(events, final), checkCapacities(events, final),
		checkStreamWorkload(events, final), checkFlows(events, final), checkRecoveryTimes(events), checkVerdicts(events), checkProgress(events),
		checkSeams(events), checkSeamCoverage(events), checkTransientQueues(events), checkMetadata(events), checkDigests(events), checkCampaign(events),
	)
	slices.SortFunc(found, func(a, b Violation) int { return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.Detail, b.Detail)) })
	return found
}

// checkDeadlines reports operations that were overdue at a checkpoint as stuck. An overdue message is reported as lost instead if it was
// never delivered and its queue was empty at the end.
func checkDeadlines(events []Event, final *Ledger) (found []Violation) {
	nonEmpty := map[string]bool{}
	for _, e := range events {
		if e.Type == Depth && e.Count > 0 {
			nonEmpty[e.Queue] = true
			found = append(found, violation(Stuck, e, "%s still holds %d messages after the final drain", e.Queue, e.Count))
		}
	}
	l, reported := NewLedger(), map[string]bool{}
	for _, e := range events {
		l.Apply(e)
		if e.Type != Checkpoint {
			continue
		}
		for _, v := range l.Overdue(e) {
			if final.owed[v.copy] && !nonEmpty[v.copy.queue] {
				v.Kind = Lost
			}
			if e.Name == ToleranceTest {
				v.Kind, v.Detail = WrongVerdict, "the cluster claimed to tolerate a failure, but after a kill, "+v.Detail
			}
			if !reported[v.Detail] {
				reported[v.Detail] = true
				found = append(found, v)
			}
		}
	}
	return found
}

// dropGrace is how long after recovery from a fault a client may still report that the fault destroyed its transient queue.
const dropGrace = 5 * time.Second

// checkTransientQueues finds transient queues that were dropped although no fault hit their node. It skips an untimed history, because
// the cluster cannot tell a very slow node from a failed one.
func checkTransientQueues(events []Event) (found []Violation) {
	if isUntimed(events) {
		return nil
	}
	var hit []int
	excusedUntil := map[int]time.Duration{}
	for _, e := range events {
		switch e.Type {
		case Fault:
			hit = e.Nodes
		case Recovered:
			for _, n := range hit {
				excusedUntil[n] = e.At + dropGrace
			}
			hit = nil
		case QueueLost:
			if !slices.Contains(hit, e.Node) && e.At > excusedUntil[e.Node] {
				found = append(found, violation(QueueDropped, e, "%s on n%d was dropped, and no fault explains it: %s", e.Queue, e.Node, e.Detail))
			}
		}
	}
	return found
}

// checkDigests checks that replicas at the same log index have the same state. After the load stops, all replicas of a group must also
// reach the same index.
func checkDigests(events []Event) (found []Violation) {
	for _, e := range events {
		for i, a := range e.Replicas {
			for _, b := range e.Replicas[:i] {
				switch {
				case a.Group != b.Group:
				case a.Index == b.Index && a.Hash != b.Hash:
					found = append(found, violation(Diverged, e, "group %d at index %d has digest %x on n%d and %x on n%d", a.Group, a.Index, b.Hash, b.Node, a.Hash, a.Node))
				case a.Index != b.Index && e.Final:
					found = append(found, violation(Diverged, e, "group %d stays at index %d on n%d and %d on n%d", a.Group, b.Index, b.Node, a.Index, a.Node))
				}
			}
		}
	}
	return found
}

// checkCampaign reports unexplained node exits, unexplained corruption and unfinished campaigns.
func checkCampaign(events []Event) (found []Violation) {
	var last Event
	for _, last = range events {
		switch {
		case last.Type == Exit && !last.Explained:
			found = append(found, violation(Crashed, last, "n%d: %s", last.Node, last.Detail))
		case last.Type == CorruptionReported:
			found = append(found, violation(UncleanStart, last, "n%d: %s", last.Node, last.Detail))
		case last.Type == Aborted:
			found = append(found, violation(Incomplete, last, "%s", last.Detail))
		}
	}
	if last.Type != End {
		found = append(found, violation(Incomplete, last, "the history is truncated"))
	}
	return found
}
