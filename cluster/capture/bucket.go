package capture

import (
	"github.com/warrenmq/warren/cluster/internal/streamimport"
	"github.com/warrenmq/warren/internal/objectstore"
)

// FromBucket returns a reader that turns the remote messages of tiered streams into backups. It needs no cluster.
func FromBucket(store objectstore.Store) streamimport.Bucket {
	return streamimport.Bucket{Store: store}
}
