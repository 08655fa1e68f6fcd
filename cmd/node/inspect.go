package node

import "github.com/warrenmq/warren/cluster/group"

// Replicas returns this node's queue group replicas. test/sim compares them across nodes.
func (n *Node) Replicas() []*group.Group { return n.host.Groups() }
