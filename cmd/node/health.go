package node

import (
	"slices"

	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/cluster/security"
)

// health returns the node's local state, for health checks that must not wait for other nodes.
func (n *Node) health() management.Health {
	h := management.Health{
		InService: n.inService(), MetadataReady: n.ready.Load(), MetadataAtEdge: n.metadataAtEdge(),
		MostConnections: n.cfg.MaxConnections, Listeners: n.listeners(),
		Members: len(operatorsNodes{n}.Names()), Target: n.cfg.Expect, FirstStart: n.self.Epoch <= 1,
	}
	for _, id := range n.meta.Status().Voters {
		h.MetadataVoters++
		if !n.meta.Replaced(id) {
			h.MetadataNodes = append(h.MetadataNodes, security.NodeName(id))
		}
	}
	if l := n.broker.Load(); l != nil {
		h.Connections, h.MostConnections = l.Open(), l.MaxOpen()
	}
	for _, m := range n.members.Members() {
		if m.Alive {
			h.Online++
		}
	}
	return h
}

// inService reports whether the node accepts clients.
func (n *Node) inService() bool {
	return n.ready.Load() && !n.ineligible.is(maintenance) && !n.ineligible.is(shuttingDown)
}

// metadataAtEdge reports whether the meta group would lose its majority without this node.
func (n *Node) metadataAtEdge() bool {
	voters := n.meta.Status().Voters
	alive := 0
	for _, id := range voters {
		if n.alive(id) {
			alive++
		}
	}
	return slices.Contains(voters, n.self.Node) && alive <= len(voters)/2+1
}
