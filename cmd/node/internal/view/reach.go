package view

import (
	"time"

	"github.com/warrenmq/warren/cluster/membership"
	"github.com/warrenmq/warren/cmd/node/internal/nodestate"
)

// unreachableAfter is how long the link to a node must fail before the node counts as down. Gossip takes about as long for a silent node.
const unreachableAfter = 4 * time.Second

// reach combines gossip with the state of the link to a member. A firewall can block either port alone, and only the link carries work.
func (v *View) reach(m *membership.Member) (runs, unreachable bool) {
	if m.ID == v.c.Self.Node {
		return m.Alive, false
	}
	l := v.c.Conns.LinkStatus(m.ID)
	works := l.Healthy && l.Inbound && l.Epoch == m.Epoch && !v.Announced(m.ID, nodestate.FlagShuttingDown)
	return m.Alive || works, l.Failing >= unreachableAfter && l.Fault.Cause != "" // without a fault, one of the two has not joined yet
}

func (v *View) alive(m *membership.Member) bool {
	runs, unreachable := v.reach(m)
	return runs && !unreachable
}

// Alive reports whether a node runs and this node can send it requests.
func (v *View) Alive(serverID string) bool {
	m, ok := v.c.Members.Member(serverID)
	return ok && v.alive(&m)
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
