package node

import "github.com/warrenmq/warren/broker/events"

// eventPublisher returns the publisher of this node's events.
func (n *Node) eventPublisher() events.Publisher { return events.Discard{} }
