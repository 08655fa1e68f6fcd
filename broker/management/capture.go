package management

import (
	"context"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/topology"
)

// CaptureFunc captures replicated queues with everything that was confirmed before the call. The Capture is usable
// until ctx ends.
type CaptureFunc func(ctx context.Context, queues []*topology.Queue) (Capture, error)

// CutFunc is like CaptureFunc, but captures all queues at one instant, which lies within its last call of view.
// expected are the queues as known before the call.
type CutFunc func(ctx context.Context, expected []*topology.Queue, view ViewFunc) (Capture, error)

// ViewFunc reads the current definitions, and returns the queues to capture. Clients wait while it runs.
type ViewFunc func(ctx context.Context) ([]*topology.Queue, error)

// Capture is a point-in-time copy of queues.
type Capture interface {
	// Size returns the number of messages and the approximate size of their bodies.
	Size() (messages, bytes uint64)
	// Read emits a section for each queue. A queue that was not captured is empty.
	Read(queues []*topology.Queue, emit func(backup.Record) error) error
	Close()
}
