package queue

import (
	"errors"
	"fmt"
	"time"
)

// ID identifies a queue. The meta group assigns it when the queue is declared and never reuses it. 0 is not a valid ID.
type ID uint64

// Ref locates a message body by the index of an entry in the group's log and the ordinal within that entry's batch.
type Ref struct {
	Index   uint64
	Ordinal uint32
}

// Range is an inclusive range of sequence numbers. It is empty if Last is less than First.
type Range struct{ First, Last uint64 }

// Session identifies an edge node that publishes to a group, by its incarnation and boot count. A newer epoch of an
// incarnation replaces the older one.
type Session struct{ Incarnation, Epoch uint64 }

// Message is one published message. Its strings and slices are borrowed; each function that passes a Message documents
// how long they stay valid.
type Message struct {
	Exchange, RoutingKey string
	Properties           []byte // AMQP property flags and list, as on the wire
	Body                 []byte
	Extensions           Extensions // requires cluster level 2
	// Stamp, if set, lets each queue detect duplicates (from level 2). Reading a message never returns its stamp, so a
	// dead-lettered, moved or replayed copy is not dropped as a duplicate.
	Stamp *Stamp
	// DuplicateCheck is set by routing (from level 3). Like Stamp, it is never returned when a message is read.
	DuplicateCheck *DuplicateCheck
	// TTL is the per-message TTL. With zero, the message expires immediately unless a consumer is waiting. A negative value
	// (NoTTL) means no TTL.
	TTL   time.Duration
	Blind []string // the routing keys from the BCC header, which is removed from the message

	// The one-byte fields are adjacent to avoid padding, because every delivery copies the struct several times.
	Priority    uint8
	HasPriority bool // distinguishes an explicit priority 0 from the queue's default priority
	// Broker-internal state, which is not visible to clients.
	Died  bool  // the broker wrote the x-death header, so further dead-lettering extends it
	Hops  uint8 // number of times it was dead-lettered, up to MaxHops
	Moves bool  // a dead letter between in-memory queues of one node; ReadMessage omits this flag
	// Passed marks a dead-lettered or delayed message that its source queue resends until confirmed. ReadMessage omits this flag.
	Passed bool
}

// PayloadSize returns the bytes that count toward credit and memory limits: body, properties and extensions.
func (m *Message) PayloadSize() int { return len(m.Body) + len(m.Properties) + len(m.Extensions) }

// Validate returns an error if the message cannot be stored because of its stamp or its extensions.
func (m *Message) Validate() error {
	if s := m.Stamp; s != nil && s.Floor > s.Number {
		return fmt.Errorf("invalid message stamp: floor %d exceeds number %d", s.Floor, s.Number)
	}
	if !m.Extensions.valid() {
		return errors.New("invalid message extensions: the list is truncated or uses a reserved tag")
	}
	return nil
}

// MaxHops is the maximum value of Message.Hops.
const MaxHops = 4

// NoTTL is the TTL of a message that does not expire by itself.
const NoTTL time.Duration = -1

// SettleKind is the reason why a message is settled.
type SettleKind uint8

// Settlement reasons.
const (
	Ack    SettleKind = iota + 1 // a consumer acknowledged it, or took it without acknowledgement
	Reject                       // a consumer rejected it without requeueing
	Expire                       // its TTL expired
	Drop                         // dropped from the head to enforce the length limit

	// These kinds need level 4. They remove a message like Ack, but the ledger counts them separately.
	Skip           // a front end discarded it instead of delivering it
	Delete         // an operator deleted it
	Move           // an operator moved it
	Corrupt        // no replica has an intact copy of it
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
	Applied  Status = iota + 1 // the command took effect
	Repeated                   // a publish batch that was applied before: confirmed again, not appended again
	Gap                        // a publish batch out of sequence: rejected, and the edge resends from Answer.Seq + 1
	Stale                      // a publish batch from a superseded session epoch: rejected permanently
	NoQueue                    // the command's queue is not in this group
)

func (s Status) String() string {
	switch s {
	case Applied:
		return "applied"
	case Repeated:
		return "repeated"
	case Gap:
		return "gap"
	case Stale:
		return "stale"
	case NoQueue:
		return "no queue"
	default:
		return fmt.Sprintf("Status(%d)", uint8(s))
	}
}

// Answer is the result of applying one command.
type Answer struct {
	Status Status
	// Seq, for a Publish, is the number of the session's last applied batch.
	Seq uint64
	// Refused, for a Publish, lists the ordinals of the messages that a full queue rejected.
	Refused []uint32
	// Sealed, for a Publish, lists in ascending order the queues that stored nothing because they are being deleted.
	Sealed []ID
	// Count is the number of messages or dead letters that the command affected; see also Requeue and Seal. For an
	// applied publish, it counts the duplicates that were dropped, once for each queue.
	Count uint64
	// Tx is the state of the transaction after a Tx command.
	Tx TxResult
}

// Item is an unsettled message of a queue, without its body.
type Item struct {
	Seq       uint64
	Ref       Ref
	Returned  uint32    // how often it was requeued
	Failed    uint32    // failed deliveries; in a non-quorum queue, every Requeue counts
	At        time.Time // when its entry was appended, by the appending leader's clock
	Priority  uint8     // capped at the queue's MaxPriority; DefaultPriority if the message has none
	Delivered bool      // restored from a backup, and may have been delivered before the backup
	Deadline  time.Time // when the message TTL or the queue's message TTL expires; zero means never

	Modification *Modification // nil unless a consumer has modified it
}
