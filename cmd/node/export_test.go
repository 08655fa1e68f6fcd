package node

import (
	"github.com/warrenmq/warren/internal/removal"
)

// RemovalRecord returns the node's record of recent removals.
func (n *Node) RemovalRecord() *removal.Record { return n.removed }
