package view

import (
	"time"

	"github.com/warrenmq/warren/cluster/membership"
	"github.com/warrenmq/warren/cmd/node/internal/nodestate"
)

// A firewall can block the gossip port or the peer port alone, so this file combines gossip with the state of the links.

// unreachableAfter is how long one direction must fail before a node counts as down. Gossip takes about as long for a silent node. The meta
// group deletes the node's transient queues 10 s later, which is when pause_minority closes its clients.
const unreachableAfter = 4 * time.Second

// Members returns the nodes known to gossip. Their field Alive says whether they run, according to either gossip or their links.
func (v *View) Members() []membership.Member {
	members := v.c.Members.Members()
	for i := range members {
		members[i].Alive = v.runs(&members[i])
	}
	return members
}

func (v *View) runs(m *membership.Member) bool {
	if m.Alive || m.ID == v.c.Self.Node {
		return m.Alive
	}
	l := v.c.Conns.LinkStatus(m.ID)
	return l.Healthy && l.Inbound && l.Epoch == m.Epoch && !v.Announced(m.ID, nodestate.FlagShuttingDown)
}

func (v *View) unreachable(serverID string) bool {
	l := v.c.Conns.LinkStatus(serverID)
	return serverID != v.c.Self.Node && l.Unanswered >= unreachableAfter && l.Fault.Cause != "" // without a fault, one of the two has not joined yet
}

// pausing reports whether a node must close its clients because it cannot open connections. It cannot delete their exclusive queues
// itself, and they could not declare them again elsewhere.
func (v *View) pausing(serverID string) bool {
	return v.Announced(serverID, nodestate.FlagPauseMinority) && v.oneWay(serverID)
}

// oneWay reports whether a peer responds to this node, but cannot send it requests.
func (v *View) oneWay(serverID string) bool {
	return serverID != v.c.Self.Node && v.c.Conns.LinkStatus(serverID).OneWay >= unreachableAfter
}

// CannotSendTo implements edge.Config.CannotSend.
func (v *View) CannotSendTo(serverID string) bool {
	return v.c.Conns.LinkStatus(serverID).Unanswered > 0
}

// CutOffFrom implements edge.Config.CutOff.
func (v *View) CutOffFrom(serverID string) bool { return v.c.Meta.Leader() == "" && v.oneWay(serverID) }

// Alive reports whether a node runs and this node can send it requests.
func (v *View) Alive(serverID string) bool {
	m, ok := v.c.Members.Member(serverID)
	return ok && v.runs(&m) && !v.unreachable(serverID)
}

// Running is like Others, but includes the nodes that run without being reachable. They may hold the last copy of some data.
func (v *View) Running() (ids []string) {
	for _, m := range v.MetaMembers() {
		if m.Alive && !m.Ended && m.ID != v.c.Self.Node {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// Connected reports whether there is a link to or from a node.
func (v *View) Connected(serverID string) bool {
	return v.c.Conns.Up(serverID) || v.c.Conns.LinkStatus(serverID).Inbound
}

// CannotTakeOver reports whether this node must not transfer leadership to a replica. A follower can keep up although it cannot open
// connections, but it would lose the election.
func (v *View) CannotTakeOver(serverID string) bool {
	return v.CannotLead(serverID) || (serverID != v.c.Self.Node && !v.c.Conns.LinkStatus(serverID).Inbound)
}
