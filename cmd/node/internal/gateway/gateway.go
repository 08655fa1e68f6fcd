// Package gateway gives the XMPP gateway access to cluster state. That state determines which node connects to the XMPP server.
package gateway

import (
	"github.com/warrenmq/warren/broker/metrics"
	"github.com/warrenmq/warren/broker/protocol/xmpp"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cluster/peer"
	"github.com/warrenmq/warren/cmd/node/internal/gauge"
	"github.com/warrenmq/warren/cmd/node/internal/nodestate"
	"github.com/warrenmq/warren/cmd/node/internal/view"
)

// Cluster implements xmpp.Cluster. When nodes compete to connect to the XMPP server, the lowest ServerID has priority.
type Cluster struct {
	Enabled    bool
	View       *view.View
	Meta       *meta.Meta
	Conns      *peer.Conns
	Flags      *nodestate.Flags
	Ineligible *nodestate.Ineligibility
	Paused     func() string // returns the reason why the node is paused, or ""
}

// Standing returns the facts that decide whether this node should connect to the XMPP server, such as its rank among reachable peers.
func (c Cluster) Standing() xmpp.Standing {
	s := xmpp.Standing{Eligible: !c.Ineligible.Is(nodestate.Maintenance | nodestate.ShuttingDown), Majority: c.Meta.Leader() != ""}
	s.Eligible = s.Eligible && !c.Meta.Pair().Get().Closed && c.Paused() == ""
	for _, m := range c.View.Members() {
		if m.ID == c.View.Self().Node || !m.Alive || !c.Conns.Up(m.ID) {
			continue
		}
		precedes, connected := m.ID < c.View.Self().Node, c.Flags.PeerHas(m.ID, nodestate.FlagXMPPConnected)
		if precedes {
			s.Rank++
		}
		s.PeerConnected, s.Outranked = s.PeerConnected || connected, s.Outranked || (connected && precedes)
	}
	return s
}

// Announce tells the peers whether this node's gateway is connected to the XMPP server.
func (c Cluster) Announce(connected bool) {
	c.Flags.XMPPConnected.Store(connected)
	c.Flags.Announce(nil)
}

// Collect adds the gateway's metric, if the gateway is enabled.
func (c Cluster) Collect(f *metrics.Families) {
	if !c.Enabled {
		return
	}
	f.Gauge("warren_xmpp_connected", "1 while this node's XMPP gateway is connected to the XMPP server.", gauge.Of(c.Flags.XMPPConnected.Load()))
}
