package node

import "github.com/warrenmq/warren/broker/core"

// CoreConfig returns the dependencies of the node's core.
func (n *Node) CoreConfig() *core.Config { return n.clients.Broker.Load().Config() }
