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
	// Lost means that a confirmed message never arrived in a queue that it was routed to, and no setting or counted discard explains that.
	// It also covers a stream that ends up with fewer messages than it must keep. Ledger.excuseReverted has the exception for reverted disks.
	Lost Kind = "lost"
	// Stuck means that work was overdue on a healthy cluster (see Ledger.Overdue), that a queue or its dead letters could not be drained, or
	// that a stored offset never reached the end of its stream.
	Stuck Kind = "stuck"
	// Stalled means that a client of a healthy node waited longer than ProgressLimit or DependentLimit during a lasting fault. It also
	// covers a queue with a majority that got no confirm, or whose copy did not advance, while another queue had no majority.
	Stalled Kind = "stalled"
	// Flapping means that repeated short stalls took too much of a client's time during a lasting fault. See stalledShare.
	Flapping Kind = "flapping"
	// WrongReadiness means that a node stayed ready for readyLimit without confirming anything, or that a healthy node was not ready at the
	// end of a lasting fault.
	WrongReadiness Kind = "wrong-readiness"
	// Reordered means that a confirmed message arrived, or was stored in a stream, after a later message of the same publisher. The
	// exceptions are at checkOrder, checkSessionOrder, checkFlows and stream.checkPublishers.
	Reordered Kind = "reordered"
	// Duplicate means that a message arrived again without the redelivered flag. Dead-lettered and QoS 1 messages are exempt, because they
	// arrive at least once. A NoAck queue may lose messages, but must repeat none.
	Duplicate Kind = "unflagged-duplicate"
	// AckIgnored means that a message of a flow came again to the consumer that had acknowledged it.
	AckIgnored Kind = "redelivered-after-ack"
	// Canceled means that the broker canceled the consumer of a flow.
	Canceled Kind = "consumer-canceled"
	// SlowRecovery means that a flow went without a confirm for longer than the fault's limit, or that the cluster was not fully replicated
	// within returnLimit.
	SlowRecovery Kind = "slow-recovery"
	// UncleanStart means that a node reported corrupt data, although all faults so far were kills.
	UncleanStart Kind = "unclean-start"
	// Repeated means that a QoS 2 subscriber got a message twice, or that two members of a shared subscription got it.
	Repeated Kind = "qos2-duplicate"
	// SessionLost means that Session Present was false when an MQTT client resumed its session.
	SessionLost Kind = "session-lost"
	// StaleRetained means that a new subscriber got a retained message older than one that was already acknowledged.
	StaleRetained Kind = "stale-retained"
	// ProtocolError means that a node broke the rules of a protocol. Examples are a STOMP receipt out of order, a reused MQTT packet ID, a
	// malformed stream frame, and a chunk for an inactive member of a consumer group.
	ProtocolError Kind = "protocol-error"
	// Unexpected means that a delivery was corrupt, did not match its consumer's filter, or came from a queue that no publish, setting or
	// request could have taken it to.
	Unexpected Kind = "unexpected-message"
	// ExpiredEarly means that a message was dead-lettered before its TTL had passed.
	ExpiredEarly Kind = "expired-early"
	// StoredTwice means that a queue or stream stored two sends of one message, or the outputs of two transactions for one input. Each send
	// to a deduplicating queue has its own header, which distinguishes a second copy from a redelivery. It also covers two unique jobs
	// with one ID.
	StoredTwice Kind = "stored-twice"
	// HalfCommit means that a transaction reached only some of its queues or streams.
	HalfCommit Kind = "half-commit"
	// WrongCommitResult means that a transaction got commit-ok and had no effect, or had an effect after a rollback or a refusal.
	WrongCommitResult Kind = "wrong-commit-result"
	// KeyReordered means that a message overtook an earlier one with the same group key or fair key. See checkKeyOrder and
	// jobQueue.checkOrder.
	KeyReordered Kind = "key-reordered"
	// KeyShared means that two consumers held messages of one group key at the same time. See checkKeyOwners.
	KeyShared Kind = "key-shared"
	// KeyStarved means that a job waited behind the backlog of another key in a fair queue. See jobQueue.checkTurns.
	KeyStarved Kind = "key-starved"
	// TooManyUnacked means that workers held more deliveries at once than x-max-unacked allows. See jobQueue.checkUnacked.
	TooManyUnacked Kind = "too-many-unacked"
	// DeliveredEarly means that a scheduled message arrived before its time. After a successful reschedule, the new time counts.
	DeliveredEarly Kind = "delivered-early"
	// DeliveredLate means that a scheduled message was more than Rules.Lateness late although the cluster was healthy. Real processes get a
	// higher limit than the simulator, to allow for an overloaded machine.
	DeliveredLate Kind = "delivered-late"
	// CancelIgnored means that a scheduled message arrived after it was canceled successfully.
	CancelIgnored Kind = "cancel-ignored"
	// BrowseSkipped means that a browser missed or repeated a message of a queue that has no consumer.
	BrowseSkipped Kind = "browse-skipped"
	// PauseIgnored means that a message was both published and delivered while its queue was paused.
	PauseIgnored Kind = "pause-ignored"
	// TwoActive means that two single active consumers of a queue or stream were served at once while the cluster was healthy.
	TwoActive Kind = "two-active-consumers"
	// StreamOffset means that an offset had two messages or two times, or that a reader started in the wrong place, repeated an offset, or
	// skipped one that neither its filter nor retention explains.
	StreamOffset Kind = "stream-offset"
	// QuotaExceeded means that a tenant exceeded a quota by more than the bound in docs/operate/flow-control.md.
	QuotaExceeded Kind = "quota-exceeded"
	// QueueDropped means that an exclusive or non-durable queue was deleted although no fault hit its node.
	QueueDropped Kind = "transient-queue-dropped"
	// NotLinearizable means that Porcupine found no valid order for the requests about a queue or an exchange.
	NotLinearizable Kind = "not-linearizable"
	// WrongPace means that a connection received messages faster than the delivery rate, that a requeued job returned before its backoff
	// ended, or that a job timed out despite an extension.
	WrongPace Kind = "wrong-pace"
	// WrongLedger means that the broker's ledger of a queue does not add up, has a reason that nothing allowed, or contradicts the clients'
	// counts or a stream's first and last offsets.
	WrongLedger Kind = "wrong-ledger"
	// WrongTracking means that a queried publishing ID was never sent or is below a confirmed one, or that a queried offset was never stored
	// or went back.
	WrongTracking Kind = "wrong-tracking"
	// WrongVerdict means that the cluster reported that it was healthy during an outage or a stall, claimed to tolerate a failure that then
	// stopped a publisher, or did not report that it was healthy after a fault.
	WrongVerdict Kind = "wrong-verdict"
	// WrongFiles means that a segment file is not on exactly three nodes at the end, or that a temporary file remains.
	WrongFiles Kind = "wrong-segment-files"
	// WrongCopy means that a standby that had caught up lacked a confirmed message or kept a deleted queue, or that the lag was too low.
	WrongCopy Kind = "wrong-copy"
	// WrongReplicas means that a queue or its copy on the standby did not get the replicas of its count.
	WrongReplicas Kind = "wrong-replica-count"
	// LeftoverGroup means that a cluster kept a queue group, or a replica of one, that it no longer needed.
	LeftoverGroup Kind = "leftover-group"
	// Diverged means that replicas had different states at the same log index, or did not converge at the end.
	Diverged Kind = "digests-differ"
	// Crashed means that a node panicked, or exited without a fault on its disk.
	Crashed Kind = "unexplained-exit"
	// Incomplete means that the campaign was interrupted, or that the cluster did not recover from a fault. It also covers a campaign that
	// tested too little, such as one with a lasting fault that had no effect.
	Incomplete Kind = "incomplete"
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
		checkSeams(events), checkSeamCoverage(events), checkJobs(events),
		checkTransientQueues(events), checkMetadata(events), checkDigests(events), checkCampaign(events), failedChecks(events),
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
