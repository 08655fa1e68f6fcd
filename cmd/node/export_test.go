package node

import (
	"github.com/warrenmq/warren/internal/broker/removal"
	"github.com/warrenmq/warren/internal/standby"
)

// RemovalRecord returns the node's record of recent removals.
func (n *Node) RemovalRecord() *removal.Record { return n.removed }

// PairStore returns the store of the cluster's role in its pair.
func (n *Node) PairStore() standby.Store { return n.cluster.Meta.Pair() }
