package cluster

import "github.com/warrenmq/warren/cluster/internal/streamtrack"

type (
	// StreamTracker stores the offsets of streams' named consumers, and elects their single active consumers.
	StreamTracker = streamtrack.Service
	// StreamTrackerConfig holds the dependencies of a StreamTracker.
	StreamTrackerConfig = streamtrack.Config
)

// NewStreamTracker returns a StreamTracker. The caller must call its Register, Run and Lead methods.
func NewStreamTracker(cfg StreamTrackerConfig) *StreamTracker { return streamtrack.New(cfg) }
