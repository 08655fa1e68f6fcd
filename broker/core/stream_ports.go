package core

import (
	"context"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

// Streams are the cluster's services for streams. All of them need cluster level 4.
type Streams struct {
	Readers  StreamReaders
	Tracking StreamTracking
	Groups   StreamGroups
}

// StreamReaders reads streams from their replicas.
type StreamReaders interface {
	// OpenReader adds a consumer at c.Start. It uses only the Tag, Since and Start of c.
	OpenReader(ctx context.Context, q queue.ID, c leader.Consumer) (leader.StreamReader, error)
}

// StreamTracking stores the offsets of named consumers, and reads those of consumers and publishers. A read sees every publish that was
// confirmed before it, and every earlier StoreOffset on this node.
type StreamTracking interface {
	// StoreOffset does not block. The stores of one node take effect in order. done may be nil, must not block, and may run before
	// StoreOffset returns. If a later store of the same name replaces this one, done gets nil at once. Failures are logged and counted.
	StoreOffset(q queue.ID, name string, offset uint64, done func(error))
	// DeleteOffset reports whether the name had an offset.
	DeleteOffset(ctx context.Context, q queue.ID, name string) (bool, error)
	Offset(ctx context.Context, q queue.ID, name string) (offset uint64, ok bool, err error)
	// Sequence returns the highest publishing ID that is stored for a named publisher. No entry that a node has accepted earlier can raise it.
	Sequence(ctx context.Context, q queue.ID, reference string) (id uint64, ok bool, err error)
	// DeclarePublisher makes the stream refuse the entries of a reference's earlier publishers. It returns the generation for the new
	// publisher's entries, and the highest stored publishing ID, or 0.
	DeclarePublisher(ctx context.Context, q queue.ID, reference string) (generation, id uint64, err error)
	Bounds(ctx context.Context, q queue.ID) (leader.StreamBounds, error)
	Tracking(ctx context.Context, q queue.ID) (leader.StreamTracking, error)
}

// StreamGroups elects the single active consumers of streams.
type StreamGroups interface {
	// Join fails with leader.ErrExclusive if the group's members name a different super stream. m.Changed may be called before Join returns.
	Join(ctx context.Context, q queue.ID, m leader.GroupMember) (leader.GroupMembership, error)
	// Members lists the members of all groups of a stream, oldest first.
	Members(ctx context.Context, q queue.ID) ([]leader.GroupMemberInfo, error)
	// Activate repeats the election in a group.
	Activate(ctx context.Context, q queue.ID, group string) error
}
