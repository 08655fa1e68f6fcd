package observe

import (
	"time"

	"github.com/warrenmq/warren/internal/broker/removal"
)

// A node's record of recent removals.
//
// Deprecated: Warren uses internal/broker/removal.
type (
	// RemovalRecord is a node's record of recent removals.
	RemovalRecord = removal.Record
	// RemovalQuery selects entries of a RemovalRecord.
	RemovalQuery = removal.Query
)

// removalShare is the fraction of a node's memory that its RemovalRecord may use.
const removalShare = 64

// NewRemovalRecord returns an empty record for a node that may use the given amount of memory. The clock must return the cluster time.
func NewRemovalRecord(nodeBytes uint64, now func() time.Time) *RemovalRecord {
	return removal.New(int64(nodeBytes/removalShare), now)
}
