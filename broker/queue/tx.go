package queue

import (
	"cmp"
	"fmt"

	"github.com/warrenmq/warren/broker/level"
)

// A transaction has one part for each affected log. A part consists of messages to publish and deliveries to settle. A single-part
// transaction needs only a TxCommit. With several parts, one log is the primary. The coordinator first sends TxPrepare to the other logs. A
// TxCommit on the primary then decides the outcome. Finally, TxFinish or TxAbort resolves each prepared part. Any step may be repeated or
// arrive late.

// TxID identifies a transaction. A coordinator process numbers its transactions from 1.
type TxID struct {
	Coordinator Session
	Number      uint64
}

func (a TxID) compare(b TxID) int {
	return cmp.Or(cmp.Compare(a.Coordinator.Incarnation, b.Coordinator.Incarnation),
		cmp.Compare(a.Coordinator.Epoch, b.Coordinator.Epoch), cmp.Compare(a.Number, b.Number))
}

// TxTarget identifies the log for one part of a transaction. The log belongs to either a queue group or one process's transient queues.
type TxTarget struct {
	Group uint64 // the queue group, or 0 for transient queues
	Home  string // ServerID of the node with the transient queues
	Epoch uint64 // process epoch of the node identified by Home
}

// TxStep is a step of the commit protocol.
type TxStep uint8

const (
	// TxCommit validates and applies this log's part of the transaction. If other logs participate, it also records the commit decision.
	TxCommit TxStep = iota + 1
	// TxPrepare validates a part, reserves queue capacity for the part's messages, and locks the deliveries to be settled.
	TxPrepare
	// TxFinish applies a prepared part. It must carry the part's messages again.
	TxFinish
	// TxAbort drops a prepared part and makes the log refuse the transaction's later steps. It has no effect on a committed transaction.
	TxAbort
	// TxForget only tells the log which old transaction records it may drop (Tx.Floor and Tx.Finished).
	TxForget
	// These variants of TxAbort are used when a part's messages are lost. They also record the loss in the ledger.
	txAbortCorrupt
	txAbortInRecovery
)

// Tx is the command for one step of a transaction. Its result is in Result.Tx. Result.Count is the decrease in the
// queues' message count.
type Tx struct {
	Step TxStep
	ID   TxID
	// Floor tells the log that the coordinator is done with all lower-numbered transactions. The log drops their results and refuses late
	// attempts to start them, but keeps any prepared parts and commit decisions.
	Floor uint64
	// Finished lists the coordinator's fully applied transactions. The log can drop their commit decisions.
	Finished []uint64
	// Peers, in a TxCommit, lists the transaction's other logs. In a TxPrepare, it lists only the primary log, which decides the outcome.
	Peers       []TxTarget
	Settlements []TxSettlement // for TxCommit and TxPrepare
	Refusal     TxRefusal      // for TxAbort
	Messages    Carried        // set by Decode
}

func (Tx) command() {}

// Level returns the lowest level that supports the step.
func (c Tx) Level() uint64 {
	if c.Step > TxForget {
		return level.Fourth
	}
	return level.Third
}

func (c Tx) carry(m Carried) Command { c.Messages = m; return c }
func (c Tx) carried() Carried        { return c.Messages }

// TxOutcome is how a transaction settles a delivery.
type TxOutcome uint8

// The outcomes of a delivery.
const (
	TxAck     TxOutcome = iota + 1
	TxReject            // dead-letter or drop
	TxRequeue           // requeue
	TxFail              // requeue, and count against the delivery limit
)

// TxSettlement settles deliveries of one queue.
type TxSettlement struct {
	Queue    ID
	Outcome  TxOutcome
	Returned uint32 // the messages' requeue count when delivered; detects whether they were requeued since
	Bytes    uint64 // total body size, as in Settle.Bytes
	Ranges   []Range
}

// command returns the command that has the same effect outside a transaction.
func (t *TxSettlement) command() Command {
	switch t.Outcome {
	case TxAck:
		return Settle{Queue: t.Queue, Kind: Ack, Ranges: t.Ranges, Bytes: t.Bytes}
	case TxReject:
		return Settle{Queue: t.Queue, Kind: Reject, Ranges: t.Ranges, Bytes: t.Bytes}
	default:
		return Requeue{Queue: t.Queue, Failed: t.Outcome == TxFail, Ranges: t.Ranges}
	}
}

// TxStatus is the state of a transaction in one log.
type TxStatus uint8

// The states of a transaction.
const (
	TxPrepared TxStatus = iota + 1
	TxCommitted
	TxAborted
	// TxForgotten means that the log no longer knows the transaction's outcome, so it may or may not have committed. The log holds no
	// prepared part or pending decision for it, and will refuse to start it.
	TxForgotten
)

// TxReason is why a transaction was aborted.
type TxReason uint8

// The reasons for an abort.
const (
	TxTimedOut      TxReason = iota + 1 // the coordinator or a participant stopped waiting
	TxQueueFull                         // a queue has no room for the messages
	TxQueueDeleting                     // a target queue is sealed or is unknown to its group
	TxQueueDeleted                      // the queue of a settled or published message no longer exists
	TxRedelivered                       // a message to be settled was requeued or removed after its delivery
	TxLocked                            // another transaction is settling the same message
	TxTooLarge                          // a part does not fit into a log entry

	// TxReasons is the length of an array that is indexed by reason.
	TxReasons
)

// String returns the reason as a metric label.
func (r TxReason) String() string {
	if r == 0 || r >= TxReasons {
		return fmt.Sprintf("TxReason(%d)", uint8(r))
	}
	return [...]string{"timeout", "queue_full", "queue_deleting", "queue_deleted", "redelivered", "locked", "too_large"}[r-1]
}

// TxRefusal holds the reason for an abort and, if applicable, the queue responsible.
type TxRefusal struct {
	Reason TxReason
	Queue  ID
}

// TxResult is the state of a transaction after a step.
type TxResult struct {
	Status  TxStatus
	Refusal TxRefusal // if the status is TxAborted
}

// Routed pairs a message with its target queues.
type Routed struct {
	Queues  []ID
	Message Message
}

// lossCounter returns the ledger counter for the prepared messages that this step discards.
func (s TxStep) lossCounter() (as Counter, ok bool) {
	switch s {
	case txAbortCorrupt:
		return DiscardedCorrupt, true
	case txAbortInRecovery:
		return DiscardedInRecovery, true
	default:
		return 0, false
	}
}

// aborts reports whether the step is TxAbort or one of its variants.
func (s TxStep) aborts() bool {
	_, loses := s.lossCounter()
	return loses || s == TxAbort
}

// countLostPart updates the ledger when a prepared transaction part is aborted because its messages were lost. The transaction may have
// committed in its primary log, so the loss must be visible: the messages count as stored and then discarded. Other aborts count nothing.
func (s *State) countLostPart(m moment, c Tx) {
	as, loses := c.Step.lossCounter()
	p := s.txs.prepared[c.ID]
	if !loses || p == nil {
		return
	}
	for _, section := range p.Sections {
		for _, id := range section.Queues {
			s.on(id, func(q *Queue) uint64 {
				q.account(m, CountStored, uint64(section.Count))
				q.account(m, as, uint64(section.Count))
				q.report(m, Removal{Counter: as, Count: uint64(section.Count)})
				return 0
			})
		}
	}
}
