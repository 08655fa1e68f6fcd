package peer

import (
	"errors"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/internal/xslices"
)

// Raft needs only the connections that a leader opens, but clients' requests reach it over the connections that the other nodes open. A
// node that accepts no connections could therefore lead forever, and serve no other node.
//
// So a replica ignores the heartbeats, entries and vote requests of a node that it cannot reach on any path. If a majority does so, the
// leader is deposed, and wins no pre-vote while the fault lasts. To Raft, this is message loss, which is always safe. It needs no
// cooperation from the broken node.

// unusableAfter is how long a link must be unhealthy before the peer is ignored. It leaves the router time to find a relay.
const unusableAfter = 1500 * time.Millisecond

// checkUsable returns an error if this replica must ignore a leader or candidate. It ignores none unless the voters that it reaches form a
// majority, because the fault is then probably local, and no better leader could be elected. A link that has just come up does not count,
// since the links of a recovering node return one by one.
func (t *Transport) checkUsable(sender string) error {
	conns, self, r := t.all.cfg.Conns, t.all.cfg.Identity.ServerID, t.raft.Load()
	if r == nil || !conns.unusable(sender) {
		return nil
	}
	voters, reached := t.voters(r), 0
	for _, id := range voters {
		if c := conns.find(id); id == self || (c != nil && c.link.healthy() && !c.cameUp.within(unusableAfter) && !conns.unusable(id)) {
			reached++
		}
	}
	if reached <= len(voters)/2 {
		return nil
	}
	if t.Leader() == sender {
		conns.notices.warn("ignoring a leader that this node cannot reach, so that another one is elected; run warrenctl doctor for the cause",
			sender, "no path carries requests")
	}
	return status.Errorf(codes.Unavailable, "node %s cannot reach node %s, and does not accept it as a leader", self, sender)
}

// campaignDelay is how long after the end of its lease a leader that lost its majority leaves the election to the others. It has the
// longest log, so it would often win again over the links that have just failed it.
const campaignDelay = 5 * time.Second

var errJustDeposed = errors.New("this node has just lost its majority, and lets the other voters elect a leader first")

// justDeposed reports whether campaignDelay applies. It does not if the other voters cannot be a majority, because too few are running.
func (t *Transport) justDeposed() bool {
	r := t.raft.Load()
	if _, until := t.lease.read(); r == nil || time.Since(until) >= campaignDelay {
		return false
	}
	voters := t.voters(r)
	others := xslices.Count(voters, func(id string) bool { return time.Since(t.Progress(id).At) < 2*campaignDelay })
	return others > len(voters)/2
}

// unusable reports whether this node's requests do not reach a peer. A link that is only slow, as under heavy load, stays usable if a probe
// gets through.
func (cs *Conns) unusable(serverID string) bool {
	c := cs.find(serverID)
	if c == nil {
		return false
	}
	if failing := c.link.unhealthyFor(); failing >= unusableAfter && (!c.link.isUp() || !c.probed.within(failing)) {
		return true
	}
	return (c.unproven.Load() && c.cameUp.within(provenAfter)) || c.relapses.lasting() > 0
}
