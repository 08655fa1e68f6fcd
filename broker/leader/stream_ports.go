package leader

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// StreamReader is a consumer of a stream that reads committed chunks from a replica. The stream's leader lists it, but sends it nothing. It
// survives leader changes without gaps or repeats. Only Delivered, Position and Close may be called concurrently with other methods.
type StreamReader interface {
	// Position returns the sequence number that is wanted next.
	Position() uint64
	// Seek changes the position.
	Seek(ctx context.Context, start Start) error
	// Await returns when the stream has a message at or after the position. It holds no message memory. It fails with ErrNoQueue when the
	// stream has been deleted.
	Await(ctx context.Context) error
	// Read appends about maxBytes of chunks to into, and moves the position past them. It reads at least one entry, unless there is none.
	// The first chunk starts before the position only with into.Whole, or if the position is inside a sub-batch. It starts later if
	// retention has removed messages. Read waits while no replica is reachable.
	Read(ctx context.Context, into *queue.StreamBuffer, maxBytes int) error
	// End returns the sequence number after the last committed message that the reader knows of.
	End() uint64
	// Delivered adds to the stream's delivery statistics. It does not block.
	Delivered(messages int)
	// Close removes the consumer. It does not block.
	Close()
}

// StreamBounds describes the messages of a stream, in sequence numbers. The stream is empty if First equals Next.
type StreamBounds struct {
	First     uint64 // the oldest message
	LastChunk uint64 // the first message of the newest chunk; 0 if the stream is empty
	Next      uint64
	Unused    uint64 // the sequence numbers between the newest message and Next
	Loading   bool   // a restore or a copy is still adding older messages, so Next is not the stream's real end
}

// Last returns the sequence number of the newest message, or 0 if the stream is empty.
func (b StreamBounds) Last() uint64 {
	if b.First >= b.Next {
		return 0
	}
	return b.Next - 1 - b.Unused
}

// StreamPosition is a named consumer's stored offset, or the highest publishing ID that is stored for a named publisher.
type StreamPosition struct {
	Name  string
	Value uint64
}

// StreamTracking lists a stream's stored offsets and publishing IDs, sorted by name.
type StreamTracking struct {
	Bounds     StreamBounds
	Offsets    []StreamPosition
	Publishers []StreamPosition
}

// GroupMember describes a member of a stream's consumer group. At most one member of a group is active.
type GroupMember struct {
	Group       string
	SuperStream string // "" unless the stream is consumed as a partition
	Partition   int    // the stream's index among the partitions of SuperStream

	Connection   string // the connection's name, for listings
	Subscription uint8

	// Changed is called when the member must become active or inactive. The calls alternate, beginning with true, and must not block. After
	// false, the member must stop delivering and then call GroupMembership.Deactivated.
	Changed func(active bool)
}

// GroupMembership is a member's handle on its group. It is safe for concurrent use, and none of its methods blocks.
type GroupMembership interface {
	// MayDeliver reports whether the member is certain to be the only active one at this instant. If it is not, the channel is closed when
	// that may have changed.
	MayDeliver() (ok bool, changed <-chan struct{})
	// Deactivated lets the group activate another member.
	Deactivated()
	// Leave removes the member from the group.
	Leave()
}

// GroupMemberInfo describes a member for listings.
type GroupMemberInfo struct {
	Group, SuperStream string
	Partition          int
	Node, Connection   string
	Subscription       uint8
	Since              time.Time
	Active             bool
}

var (
	// ErrStreamLimit means that a stream or a node has reached a limit on stored offsets or on members of consumer groups.
	ErrStreamLimit = errors.New("limit reached")
	// ErrStreamLoading means that a stream's end, stored offsets and publishing IDs are not known yet. It wraps ErrUnavailable.
	ErrStreamLoading = fmt.Errorf("%w: the stream is being restored or copied; try again later, resume the restore or the migration, "+
		"or abandon a copy with warrenctl finish_stream_copy", ErrUnavailable)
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
