package queue

import (
	"errors"
	"fmt"
	"time"
)

// ID names a queue for ever: the meta group gives it when the queue is declared
// and never gives it again. 0 is no queue.
type ID uint64

// Ref says where the body of a message lies: the index of a log entry of the
// queue's group, and the message's number in the batch that the entry carries.
type Ref struct {
	Index   uint64
	Ordinal uint32
}

// Range is a stretch of sequence numbers, both ends included. A Range whose
// Last is lower than its First is empty.
type Range struct{ First, Last uint64 }

// Session is the publishing side of a group: an edge node's incarnation and
// its boot count. A newer epoch of an incarnation replaces the older.
type Session struct{ Incarnation, Epoch uint64 }

// Message is one published message. Its strings and slices are borrowed from
// whoever hands it over, for as long as that function says.
type Message struct {
	Exchange, RoutingKey string
	Properties           []byte // AMQP property flags and list, as on the wire
	Body                 []byte
	Extensions           Extensions // from level 2
	// Stamp, if set, lets each queue recognize duplicates (from level 2). It is never returned when a message is read,
	// so a copy that is dead-lettered, moved or replayed is not dropped as a duplicate.
	Stamp *Stamp
	// DuplicateCheck is set by routing (from level 3). Like Stamp, it is never returned when a message is read.
	DuplicateCheck *DuplicateCheck
	// TTL is the message's own expiration. Zero expires it at once unless a
	// consumer waits for it; a message without one has a negative TTL (NoTTL).
	TTL   time.Duration
	Blind []string // the routing keys from the BCC header, which is removed from the message

	// The one-byte fields are adjacent to avoid padding, because every delivery copies the struct several times.
	Priority    uint8
	HasPriority bool // the message names its priority: 0 is not everywhere what it has without
	// What the broker knows of a message beyond what its publisher said, and no client is told.
	Died  bool  // the header x-death is the broker's: a further death adds to it
	Hops  uint8 // how often it was passed on by a queue in which it had died; counted up to MaxHops
	Moves bool  // a dead letter that stays in its node's memory, which has its room again once it has arrived; not kept
	// Passed says that a queue passes it on, dead or delayed, and sends it again until it is told to be safe; not kept.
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

// MaxHops is how far Message.Hops is counted.
const MaxHops = 4

// NoTTL is the TTL of a message that does not expire by itself.
const NoTTL time.Duration = -1

// SettleKind says why a message is finished with.
type SettleKind uint8

// The ways to finish with a message.
const (
	Ack    SettleKind = iota + 1 // a consumer acknowledged it, or took it without acknowledgement
	Reject                       // a consumer rejected it and did not ask for its return
	Expire                       // its time to live ended
	Drop                         // the queue's limit pushed it out

	// These kinds need level 4. They remove a message like Ack, but the ledger counts them separately.
	Skip           // a front end did not pass it on to its client
	Delete         // an operator deleted it
	Move           // an operator moved it
	Corrupt        // no replica has an intact copy of it
	lostInRecovery // see State.Settling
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

// Status is what became of a command.
type Status uint8

// The outcomes of a command.
const (
	Applied  Status = iota + 1 // done
	Repeated                   // a publish batch that was applied before: confirmed again, not appended again
	Gap                        // a publish batch that skips one: refused, the edge sends again from Answer.Seq + 1
	Stale                      // a publish batch of a session that a newer epoch replaced: refused for good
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

// Answer is what Apply returns for one command.
type Answer struct {
	Status Status
	// Seq is the session's last applied batch (publish).
	Seq uint64
	// Refused are the ordinals that a full queue did not take (publish).
	Refused []uint32
	// Sealed are the queues that took nothing of the batch because they are being
	// deleted, ascending (publish).
	Sealed []ID
	// Count is how many messages the command concerned: settled, requeued, purged or
	// forgotten ones, or dead letters; for Requeue and Seal see there. For an applied
	// publish, it counts the duplicates that were dropped, once for each queue.
	Count uint64
	// Tx is the state of the transaction after a Tx command.
	Tx TxResult
}

// Item is an unsettled message of a queue, without its body.
type Item struct {
	Seq       uint64
	Ref       Ref
	Returned  uint32    // how often it was requeued
	Failed    uint32    // how often a delivery of it failed: in a queue that is not Quorum, each Requeue counts
	At        time.Time // when its entry was appended, by the clock of that time's leader
	Priority  uint8     // at most the queue's MaxPriority; its DefaultPriority when the message names none
	Delivered bool      // it came from a backup, and may have been delivered before that was made
	Deadline  time.Time // when its time to live ends, its own or the queue's; zero: never

	Modification *Modification // nil unless a consumer has modified it
}
