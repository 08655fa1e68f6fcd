package peer

import (
	"time"

	pb "github.com/warrenmq/warren/proto"
)

// Delays holds a node's recent wait times for each resource. Zero means unknown.
type Delays struct{ CPU, Disk, Network time.Duration }

// LinkStatus describes the link to one peer.
type LinkStatus struct {
	Healthy   bool          // whether the link is up and the peer responds within slowTimeout
	RoundTrip time.Duration // round-trip time of the latest heartbeat batch
	Delays    Delays        // delays last reported by the peer
	Relayed   bool          // whether the link needs a relay, because the direct path does not work
}

// ReportDelays sets the delays that this node includes in its heartbeat responses.
func (cs *Conns) ReportDelays(d Delays) {
	cs.delays.Store(&pb.RaftDelays{CpuNanos: int64(d.CPU), DiskNanos: int64(d.Disk), NetworkNanos: int64(d.Network)})
}

// LinkStatus returns the status of the link to a peer, or the zero value if there is no link.
func (cs *Conns) LinkStatus(serverID string) LinkStatus {
	cs.mu.Lock()
	c := cs.peers[serverID]
	cs.mu.Unlock()
	if c == nil {
		return LinkStatus{}
	}
	c.link.mu.Lock()
	defer c.link.mu.Unlock()
	d := c.link.peerDelays
	return LinkStatus{
		Healthy: c.link.failing.IsZero(), RoundTrip: c.link.roundTrip,
		Relayed: c.needsRelay.Load(),
		Delays:  Delays{CPU: time.Duration(d.GetCpuNanos()), Disk: time.Duration(d.GetDiskNanos()), Network: time.Duration(d.GetNetworkNanos())},
	}
}
