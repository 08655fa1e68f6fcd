package view

import (
	"slices"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/alarm"
	"github.com/warrenmq/warren/cluster/membership"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cmd/node/internal/nodestate"
	"github.com/warrenmq/warren/internal/xslices"
)

// Self identifies this node's process.
func (v *View) Self() leader.EdgeID { return v.c.Self }

// Names returns the sorted names of all nodes. Each name appears once, even if the node has rejoined with a new ServerID.
func (v *View) Names() []string {
	names := xslices.Map(v.c.Meta.Nodes(), func(m meta.Node) string { return m.Name })
	slices.Sort(names)
	return slices.Compact(names)
}

// Others returns the ServerIDs of the other nodes that run and are reachable.
func (v *View) Others() []string { return v.withoutSelf(v.c.Liveness.Edges()) }

// QuotaPeers lists the other nodes that may be accepting publishes, even if gossip considers them down. After a partition heals, a node can
// confirm messages for several seconds before gossip rediscovers it.
func (v *View) QuotaPeers() []string { return v.withoutSelf(v.c.Liveness.Holders()) }

func (v *View) withoutSelf(edges []leader.EdgeID) (ids []string) {
	for _, e := range edges {
		if e != v.c.Self {
			ids = append(ids, e.Node)
		}
	}
	return ids
}

// Peers returns the processes known to gossip.
func (v *View) Peers() []cluster.Peer {
	return xslices.Map(v.Members(), func(m membership.Member) cluster.Peer {
		return cluster.Peer{ID: leader.EdgeID{Node: m.ID, Epoch: m.Epoch}, Alive: m.Alive && !v.unreachable(m.ID)}
	})
}

// RegisteredPeers returns the processes known to the meta group.
func (v *View) RegisteredPeers() (peers []cluster.Peer) {
	for _, node := range v.c.Meta.Nodes() {
		peers = append(peers, cluster.Peer{ID: leader.EdgeID{Node: node.ID, Epoch: node.Epoch}, Alive: !node.Ended})
	}
	return peers
}

// MetaMembers returns the gossip members as meta.Member values.
func (v *View) MetaMembers() []meta.Member {
	return xslices.Map(v.Members(), func(m membership.Member) meta.Member {
		return meta.Member{ID: m.ID, Name: m.Name, Epoch: m.Epoch, Alive: m.Alive, Unreachable: v.unreachable(m.ID) || v.pausing(m.ID),
			Ended: v.c.Liveness.Ended(leader.EdgeID{Node: m.ID, Epoch: m.Epoch})}
	})
}

// HomeAlive reports whether the process that hosts a transient queue counts as running. A process that is known to have exited still counts
// as running until the definitions of all its queues have been deleted.
func (v *View) HomeAlive(home leader.EdgeID) (alive bool) {
	// Gossip alone misleads in both directions: it recovers late from a partition, and a node that was declared dead may still gossip.
	gone := v.c.Liveness.Gone(home) && (v.c.Liveness.Stable() || v.c.Liveness.Exited(home))
	if node, _ := v.c.Meta.Node(home.Node); !gone && !node.Ended {
		return true
	}
	v.c.Meta.View(func(t *topology.Topology) {
		for _, q := range t.QueuesAt(home.Node) {
			alive = alive || q.HomeEpoch == home.Epoch
		}
	})
	return alive
}

// CannotLead reports whether a node is known to be ineligible for leadership.
func (v *View) CannotLead(serverID string) bool {
	node, _ := v.c.Meta.Node(serverID)
	return node.Drained || v.HasDiskAlarm(serverID) || v.c.Flags.PeerHas(serverID, nodestate.FlagDiskStalled|nodestate.FlagDiskRecovering)
}

// Fit reports whether a node runs, and is not slow, being removed or unable to lead.
func (v *View) Fit(serverID string) bool {
	n, member := v.c.Meta.Node(serverID)
	return member && !n.Retiring && v.Alive(serverID) && !v.CannotLead(serverID) && !v.Slow(serverID)
}

// Slow reports whether the given node is known to be much slower than its peers. serverID may be the local node.
func (v *View) Slow(serverID string) bool {
	if serverID == v.c.Self.Node {
		return v.c.Flags.Slow.Load()
	}
	return v.c.Flags.PeerHas(serverID, nodestate.FlagSlow)
}

// HasDiskAlarm reports whether a node is known to have a disk alarm.
func (v *View) HasDiskAlarm(serverID string) bool {
	return v.c.Alarms.PeerAlarms(serverID)&alarm.Disk != 0
}

// Announced reports whether a peer has announced any of the given nodestate flags.
func (v *View) Announced(serverID string, flags uint32) bool {
	return v.c.Flags.PeerHas(serverID, flags)
}

// Size counts the cluster's nodes and queue groups, for the statistics recorder.
func (v *View) Size() observe.Cluster {
	return observe.Cluster{Nodes: len(v.Names()), Running: 1 + len(v.Others()), Groups: len(v.c.Meta.Groups())}
}
