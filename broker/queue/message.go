package queue

import (
	"errors"
	"fmt"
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
	return m.validateStreamEntry()
}

// MaxHops is the maximum value of Message.Hops.
const MaxHops = 4

// NoTTL means that a message has no per-message TTL.
const NoTTL time.Duration = -1

// ElapsedTTL is the TTL of a message that has expired before it is appended. Unlike a TTL of zero, it keeps the leader from delivering the
// message to a waiting consumer. The state machine treats it like any other TTL. Clients cannot set it, because they use milliseconds.
const ElapsedTTL = time.Nanosecond
