package leader

import (
	"errors"
	"math"

	"github.com/warrenmq/warren/broker/queue"
)

var (
	// ErrStreamLimit means that a stream or a node has reached a limit on stored offsets or on members of consumer groups.
	ErrStreamLimit = errors.New("limit reached")
	// ErrNoConsumerGroup means that a stream has no consumer group with the given name.
	ErrNoConsumerGroup = errors.New("no such consumer group")
)

// BeforeFirstOffset is stored for a named AMQP or STOMP consumer that starts at offset 0 and has processed nothing. A query by a stream client
// finds no offset. The value is not -1, because they may store -1 themselves. It is persisted, and must not change.
const BeforeFirstOffset uint64 = 1 << 63

// ListedOffset returns the value that listings show for a stored offset, in which BeforeFirstOffset is -1.
func ListedOffset(offset uint64) uint64 {
	if offset == BeforeFirstOffset {
		return math.MaxUint64
	}
	return offset
}

// ConsumerLag describes a named consumer of a stream, whether or not it is connected.
type ConsumerLag struct {
	Queue queue.ID
	Name  string
	// Offset is the last processed offset. It is math.MaxUint64, which clients read as -1, if the consumer starts at offset 0 and has
	// processed nothing.
	Offset uint64
	Lag    uint64 // the messages that the stream holds after Offset
	Missed uint64 // the messages after Offset that precede the stream's oldest message
}

// ResumeSeq returns the sequence number of the first message after a stored offset. Offset n is sequence number n+1.
func ResumeSeq(offset uint64) uint64 {
	if ListedOffset(offset) == math.MaxUint64 {
		return 1
	}
	return min(offset, math.MaxUint64-2) + 2
}
