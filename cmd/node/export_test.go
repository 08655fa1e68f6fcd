package node

import "github.com/warrenmq/warren/broker/observe"

// RemovalRecord returns the node's record of recent removals.
func (n *Node) RemovalRecord() *observe.RemovalRecord { return n.removed }
