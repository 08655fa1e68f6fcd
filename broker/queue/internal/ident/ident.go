// Package ident defines the identifiers and basic values that package queue shares with its internal packages. All other
// code uses them through the aliases in package queue.
package ident

import "fmt"

// ID identifies a queue. The meta group assigns an ID when a queue is declared. IDs are nonzero and never reused.
type ID uint64

// Ref locates a message in the group's log. It consists of an entry index and an ordinal, which is the message's position in the entry's
// batch.
type Ref struct {
	Index   uint64
	Ordinal uint32
}

// InSegment marks a Ref.Index that is a segment number instead of a log index.
const InSegment = 1 << 63

// Segment returns the number of the segment file that holds the message. It returns false if the message is in the log.
func (r Ref) Segment() (number uint64, ok bool) {
	return r.Index &^ InSegment, r.Index&InSegment != 0
}

// ProducerID identifies a producer that numbers its messages. A producer that restarts its numbering needs a new ID.
type ProducerID [16]byte

// A Stamp makes a publish idempotent. Each queue stores at most one message per Producer and Number, and confirms duplicates as successful.
// A queue does not record the stamp of a rejected message, so a retry is stored by exactly the queues that still lack the message. Numbers
// may have gaps and arrive in any order.
type Stamp struct {
	Producer ProducerID
	Number   uint64
	// Floor is the lowest number that the producer may still publish. It must not exceed Number. The queue stops tracking
	// lower numbers and treats them all as duplicates.
	Floor uint64
}

// MaxStampsPerProducer limits how many stamp numbers a queue keeps per producer.
const MaxStampsPerProducer = 1 << 16

// Range is an inclusive range of sequence numbers. It is empty if Last is less than First.
type Range struct{ First, Last uint64 }

// Owner identifies the user who published a message. Zero means no owner.
type Owner uint64

// Reason is why a message was dead-lettered.
type Reason uint8

// Dead-lettering reasons.
const (
	Rejected        Reason = iota + 1 // a consumer rejected the message without requeuing it
	Expired                           // its TTL expired
	MaxLen                            // the queue was full
	DeliveryLimited                   // the message exceeded the delivery limit
)

// String returns the reason as it appears in the x-death header.
func (r Reason) String() string {
	if r < Rejected || r > DeliveryLimited {
		return fmt.Sprintf("Reason(%d)", uint8(r))
	}
	return [...]string{Rejected: "rejected", Expired: "expired", MaxLen: "maxlen", DeliveryLimited: "delivery_limit"}[r]
}
