package queue

import (
	"fmt"
	"time"

	"github.com/warrenmq/warren/broker/queue/internal/ident"
)

// ID identifies a queue. It is a uint64 that is nonzero and never reused.
type ID = ident.ID

// Ref locates a message in the group's log by the Index of an entry and the message's Ordinal in the entry's batch.
type Ref = ident.Ref

// Range is an inclusive range of sequence numbers, from First to Last. It is empty if Last is less than First.
type Range = ident.Range

// Session identifies an edge node that publishes to a group. Incarnation identifies the node's data directory, and Epoch increases with each
// start. For a given Incarnation, a higher Epoch supersedes all lower epochs.
type Session struct{ Incarnation, Epoch uint64 }

// SettleKind is the reason why a message is settled.
type SettleKind uint8

// Settlement reasons.
const (
	Ack    SettleKind = iota + 1 // acknowledged by a consumer, or delivered in no-ack mode
	Reject                       // rejected by a consumer without a requeue
	Expire                       // its TTL expired
	Drop                         // dropped from the head to enforce the length limit

	// These kinds need level 4. Like Ack, they remove a message without dead-lettering it, but each has its own ledger counter.
	Skip           // discarded by a front end without being delivered
	Delete         // an operator deleted it
	Move           // an operator moved it
	Corrupt        // no replica has an intact copy
	lostInRecovery // its log entry was lost in a forced recovery; see State.Settling
)

func (k SettleKind) String() string {
	switch k {
	case Ack:
		return "ack"
	case Reject:
		return "reject"
	case Expire:
		return "expire"
	case Drop:
		return "drop"
	case Skip, Delete, Move, Corrupt, lostInRecovery:
		return k.counter().Reason()
	default:
		return fmt.Sprintf("SettleKind(%d)", uint8(k))
	}
}

// Status is the outcome of a command.
type Status uint8

// The outcomes of a command.
const (
	Applied   Status = iota + 1 // the command took effect
	Repeated                    // the publish batch is a duplicate; it is confirmed but not appended again
	Gap                         // the publish batch is out of sequence; the edge must resend from Result.Seq + 1
	Stale                       // the publish batch is from an old session epoch; it is rejected permanently
	NoQueue                     // the command's queue is not in this group
	ReadOnly                    // the group is frozen, and the command had no effect
	Relocated                   // the publish batch had no effect and never will, because a queue is moving or has moved; see VoidedBatches
)

func (s Status) String() string {
	if s < Applied || s > Relocated {
		return fmt.Sprintf("Status(%d)", uint8(s))
	}
	return [...]string{
		Applied: "applied", Repeated: "repeated", Gap: "gap", Stale: "stale", NoQueue: "no queue", ReadOnly: "read-only", Relocated: "relocated",
	}[s]
}

// Result is what the state machine returns for one committed command.
type Result struct {
	Status Status
	// Seq, for a Publish, is the number of the session's last applied batch.
	Seq uint64
	// Refused, for a Publish, lists the ordinals of the messages that a full queue rejected.
	Refused []uint32
	// Sealed, for a Publish, lists the target queues that are being deleted, in ascending order. These queues stored nothing.
	Sealed []ID
	// Away, for a Publish with the status Relocated, lists the target queues that the group does not serve now, in ascending order.
	Away []ID
	// Count is the number of messages or dead letters affected by the command (see also Requeue and Seal). For an applied Publish, it is
	// the number of dropped duplicates, summed over all queues.
	Count uint64
	// Tx is the state of the transaction after a Tx command.
	Tx TxResult
	// Flows has the results of a ChangeFlows command.
	Flows []FlowResult
	// Retained has the results of a ChangeRetained command.
	Retained []RetainedStatus
}

// Item is an unsettled message of a queue, without its body.
type Item struct {
	Seq       uint64
	Ref       Ref
	Returned  uint32    // number of requeues
	Failed    uint32    // number of failed deliveries; in a non-quorum queue, every Requeue counts as a failure
	At        time.Time // append time of the log entry, from the leader's clock
	Priority  uint8     // capped at the queue's MaxPriority; DefaultPriority if the message has none
	Delivered bool      // set for a restored message that may have been delivered before the backup
	Deadline  time.Time // expiry time from the per-message or per-queue TTL; zero means never

	Modification *Modification // nil unless a consumer has modified the message
}
