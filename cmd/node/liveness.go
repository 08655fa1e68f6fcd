package node

import (
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/membership"
)

// newLiveness connects a cluster.Liveness to gossip, the meta group and the links to other nodes.
func (n *Node) newLiveness() *cluster.Liveness {
	l := &cluster.Liveness{Self: n.self, Peers: n.peers, Registered: n.registeredPeers, Connected: n.conns.Up}
	n.members.Watch(func(e membership.Event) {
		if e.Kind == membership.Left {
			l.Left(leader.EdgeID{Node: e.Member.ID, Epoch: e.Member.Epoch})
		}
	})
	return l
}

func (n *Node) registeredPeers() (peers []cluster.Peer) {
	for _, node := range n.meta.Nodes() {
		peers = append(peers, cluster.Peer{ID: leader.EdgeID{Node: node.ID, Epoch: node.Epoch}, Alive: !node.Ended})
	}
	return peers
}
