package queue

import (
	"errors"
	"fmt"
	"math"
	"time"
)

// Message is one published message. It does not own its strings and slices. Each function that passes a Message documents their lifetime.
type Message struct {
	Exchange, RoutingKey string
	Properties           []byte // AMQP property flags and list, as on the wire
	Body                 []byte
	Extensions           Extensions // requires cluster level 2
	// Stamp, if set, holds a producer's ID and sequence number, by which queues detect resends. It requires level 2. It is omitted when a
	// message is read from the log, because a dead-lettered, moved or replayed copy that kept it could be dropped as a duplicate.
	Stamp *Stamp
	// DuplicateCheck is set during routing and requires level 3. Like Stamp, it is omitted when a message is read from the log.
	DuplicateCheck *DuplicateCheck
	// TTL is the per-message TTL. With zero, the message expires immediately unless a consumer is waiting. A negative value
	// (NoTTL) means no TTL.
	TTL   time.Duration
	Blind []string // BCC routing keys; the BCC header itself is removed from the message

	// The one-byte fields are adjacent to avoid padding. The struct's size matters, because every delivery copies it several times.
	Priority    uint8
	HasPriority bool // distinguishes an explicit priority 0 from the queue's default priority
	// Broker-internal state, which is not visible to clients.
	Died  bool  // set if the broker (not a client) wrote the x-death header; the next dead-lettering then extends that header
	Hops  uint8 // number of times the message was dead-lettered, capped at MaxHops
	Moves bool  // set for a dead letter moving between one node's in-memory queues; omitted by ReadMessage
	// Passed marks a dead-lettered or delayed message forwarded by another queue. That queue resends the message until it is confirmed.
	// ReadMessage omits this flag.
	Passed bool

	entryKiB uint16 // see SetEntrySize
}

// PayloadSize returns the bytes that count toward credit and memory limits: body, properties and extensions.
func (m *Message) PayloadSize() int { return len(m.Body) + len(m.Properties) + len(m.Extensions) }

// Validate checks that the message's stamp and extensions can be stored.
func (m *Message) Validate() error {
	if s := m.Stamp; s != nil && s.Floor > s.Number {
		return fmt.Errorf("invalid message stamp: floor %d exceeds number %d", s.Floor, s.Number)
	}
	if !m.Extensions.valid() {
		return errors.New("invalid message extensions: the list is truncated or uses a reserved tag")
	}
	return m.Extensions.validateStreamEntry(m.Stamp != nil || m.DuplicateCheck.isExtension())
}

// MaxHops is the maximum value of Message.Hops.
const MaxHops = 4

// NoTTL means that a message has no per-message TTL.
const NoTTL time.Duration = -1

// ElapsedTTL is the TTL of a message that has expired before it is appended. Unlike a TTL of zero, it keeps the leader from delivering the
// message to a waiting consumer. The state machine treats it like any other TTL. Clients cannot set it, because they use milliseconds.
const ElapsedTTL = time.Nanosecond

// A message that is read from a log points into its log entry, and keeps the whole entry in memory. Code that keeps a
// small message from a large entry must therefore copy the message.

// SetEntrySize records the size of the log entry that m points into.
func (m *Message) SetEntrySize(bytes int) { m.entryKiB = uint16(min(bytes>>10, math.MaxUint16)) }

// EntrySize returns the size that was passed to SetEntrySize, rounded down to whole KiB and capped at 64 MiB.
func (m *Message) EntrySize() int { return int(m.entryKiB) << 10 }

// Pins reports whether m points into a log entry that is more than twice as large as the given number of bytes.
func (m *Message) Pins(bytes int) bool { return int(m.entryKiB)<<9 > bytes }

// Detach copies the payload of m out of its log entry. It uses the start of space, or allocates if space is too short.
// It returns the unused rest of space.
func (m *Message) Detach(space []byte) (rest []byte) {
	if len(space) < m.PayloadSize() {
		space = make([]byte, m.PayloadSize())
	}
	move := func(part []byte) []byte {
		if part == nil {
			return nil
		}
		n := copy(space, part)
		part, space = space[:n:n], space[n:]
		return part
	}
	m.Properties, m.Extensions, m.Body, m.entryKiB = move(m.Properties), move(m.Extensions), move(m.Body), 0
	return space
}

// Unpin is like Detach, but copies m only if m is a small part of its log entry.
func (m *Message) Unpin() {
	if m.Pins(m.PayloadSize()) {
		m.Detach(nil)
	}
}

// RunAt describes the run that holds a message, without reading the log. It returns the number of the run's unsettled
// messages and their average size (see Bytes). Both are 0 if the queue does not have the message. For a message in a segment, RunAt
// describes that segment.
func (q *Queue) RunAt(seq uint64) (messages, averageBytes int) {
	if s, ok := q.SegmentFrom(seq); ok && s.Next(seq) == seq {
		return int(s.Messages()), int(s.Bytes / s.Messages())
	}
	r, _ := q.find(seq)
	if r == nil {
		return 0, 0
	}
	return int(r.live), int(r.bytes / r.live)
}

// StoredSize returns the body size of a message without reading the log. It is exact if the queue had a byte limit when the message arrived.
func StoredSize(q *Queue, seq uint64) int {
	if _, x := q.find(seq); x != nil && x.details != nil && x.details.sizes != nil {
		return int(x.details.sizes.get(uint32(seq - x.base)))
	}
	_, average := q.RunAt(seq)
	return average
}

// EncodedMessage extracts one encoded message from a publish batch, so that the message can be stored separately. The result points into
// batch. Every ordinal of a sub-batch yields the whole sub-batch, as it is stored, without a position.
func EncodedMessage(batch []byte, ordinal uint32) ([]byte, error) {
	p, err := openPublish(batch)
	if err != nil {
		return nil, err
	}
	m, err := p.message(ordinal)
	if err != nil {
		return nil, err
	}
	return p.batch[p.offset(ordinal):m.end], nil
}

// DecodeMessage decodes a result of EncodedMessage. The slices of the message point into encoded.
func DecodeMessage(encoded []byte) (Message, error) {
	var m rawMessage
	if !m.parse(encoded) || m.end != len(encoded) {
		return Message{}, malformed("encoded message")
	}
	return m.toMessage(), nil
}
