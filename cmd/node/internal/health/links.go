package health

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/cluster/membership"
	"github.com/warrenmq/warren/cluster/peer"
	"github.com/warrenmq/warren/cluster/security"
	"github.com/warrenmq/warren/cluster/tick"
	"github.com/warrenmq/warren/cmd/node/internal/nodestate"
	model "github.com/warrenmq/warren/internal/health"
	"github.com/warrenmq/warren/internal/linkfault"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	brokenAfter  = 5 * time.Second        // a shorter failure of a link is normal during a restart
	signLifetime = 5 * time.Second        // a peer sends a heartbeat or a beacon every second
	inFlight     = 500 * time.Millisecond // a sign this soon after a link's failure may be the last one of a dead process
	gossipDelay  = 20 * time.Second       // the time in which gossip notices that a node has died or returned
	starvedFor   = time.Minute            // the longest silence that CPU throttling explains
)

// Links gathers the evidence that tells a peer that is down from one that this node cannot reach.
type Links struct {
	Self    string // ServerID
	Conns   *peer.Conns
	Members *membership.Membership
	Logger  *slog.Logger

	heartbeats sync.Map // each peer's latest heartbeat, by ServerID
	unlisted   sync.Map // since when a link has been up to a peer that gossip considers dead, by ServerID
}

type heartbeat struct {
	at    time.Time
	flags uint32
}

// RecordHeartbeat records the arrival of a peer's heartbeat, with its nodestate flags.
func (l *Links) RecordHeartbeat(serverID string, flags uint32) {
	l.heartbeats.Store(serverID, heartbeat{time.Now(), flags})
}

// Run sends beacons to the peers that this node's heartbeats do not reach, and watches for blocked gossip.
func (l *Links) Run(ctx context.Context) error {
	for wait.Sleep(ctx, tick.Until(time.Second)) {
		for _, m := range l.Members.Members() {
			status := l.Conns.LinkStatus(m.ID)
			if status.Healthy && !m.Alive {
				l.unlisted.LoadOrStore(m.ID, time.Now())
			} else {
				l.unlisted.Delete(m.ID)
			}
			if status.Failing == 0 || m.ID == l.Self {
				continue
			}
			if err := l.Members.SendBeacon(m.ID); err != nil {
				l.Logger.Debug("cannot send a beacon", "peer", m.ID, "error", err)
			}
		}
	}
	return nil
}

// report describes the links to the given nodes.
func (l *Links) report(serverIDs []string) (links []model.Link) {
	slices.Sort(serverIDs)
	for _, id := range slices.Compact(serverIDs) {
		if id != l.Self {
			links = append(links, l.describe(id))
		}
	}
	return links
}

func (l *Links) describe(id string) model.Link {
	s := l.Conns.LinkStatus(id)
	member, known := l.Members.Member(id)
	var last heartbeat
	if h, ok := l.heartbeats.Load(id); ok {
		last = h.(heartbeat)
	}
	link := model.Link{
		Peer: security.NodeName(id), Up: s.Healthy, Broken: s.Failing >= brokenAfter, GossipDead: !member.Alive, Announced: last.announced(),
		Cause: s.Fault.Cause, Address: s.Fault.Address, Detail: s.Fault.Detail,
	}
	if link.Up {
		if since, ok := l.unlisted.Load(id); ok && link.Cause == "" && time.Since(since.(time.Time)) >= gossipDelay {
			link.Cause, link.Address = model.GossipBlocked, member.GossipAddr
		}
		return link
	}
	if !known {
		link.Cause = linkfault.NoAddress
	}
	current := func(sign time.Time) bool { return time.Since(sign) < min(signLifetime, s.Failing-inFlight) }
	link.Heartbeats = current(last.at)
	link.Gossips = current(l.Members.LastBeacon(id)) || (member.Alive && s.Failing >= gossipDelay) // older releases send no beacons
	return link
}

func (h heartbeat) announced() model.Cause {
	switch {
	case h.flags&nodestate.FlagDiskFailed != 0:
		return model.DiskFailed
	case h.flags&nodestate.FlagShuttingDown != 0:
		return model.Stopping
	case h.flags&nodestate.FlagThrottled != 0: // throttling also makes the disk seem stalled
		if time.Since(h.at) < starvedFor {
			return model.CPU
		}
	case h.flags&nodestate.FlagDiskStalled != 0:
		return model.DiskStalled
	}
	return ""
}
