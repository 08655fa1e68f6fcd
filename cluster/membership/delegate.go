package membership

import (
	"bytes"
	"fmt"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/warrenmq/warren/internal/wait"
)

// delegate implements memberlist's callbacks. Most of them run under memberlist's lock, so they must not call back into memberlist, which
// could deadlock. They use only the member table and the logger.
type delegate struct {
	table      *table
	log        *throttledLog
	superseded func(reason string) // may be nil
	outsiders  chan<- Member
	claims     chan<- Claim
}

var (
	_ memberlist.Delegate         = (*delegate)(nil)
	_ memberlist.EventDelegate    = (*delegate)(nil)
	_ memberlist.MergeDelegate    = (*delegate)(nil)
	_ memberlist.AliveDelegate    = (*delegate)(nil)
	_ memberlist.ConflictDelegate = (*delegate)(nil)
	_ memberlist.PingDelegate     = (*delegate)(nil)
)

// read converts a memberlist node to a Member.
func read(n *memberlist.Node) (Member, error) {
	m, err := parseNodeName(n.Name)
	if err != nil {
		return m, err
	}
	if err := decodeMeta(n.Meta, &m); err != nil {
		return m, err
	}
	if m.GossipAddr == "" {
		m.GossipAddr, m.ignoresMoves = n.Address(), true
	}
	return completed(m)
}

// examine decodes and validates a node's metadata, and logs the reason for any refusal.
func (d *delegate) examine(n *memberlist.Node) (Member, error) {
	m, err := read(n)
	if err != nil {
		host := n.Addr.String()
		d.log.warn("unreadable "+host, "refused a node whose gossip data this version cannot read", "node", n.Name, "address", n.Address(), "error", err)
		return m, fmt.Errorf("%s%q: %w", refusalMark, n.Name, err)
	}
	if own := d.table.me().ClusterID; own != "" && m.ClusterID != own {
		wait.TrySend(d.outsiders, m) // a dropped value is reported again
	}
	if why := d.table.check(m); why != nil {
		d.log.refused(why)
		if why.reason == ownIdentity && d.superseded != nil {
			d.superseded(fmt.Sprintf("%s is running at %s with epoch %d, but this process has epoch %d", m.ID, m.GossipAddr, m.Epoch, why.known.Epoch))
		}
		return m, why
	}
	return m, nil
}

// NotifyAlive admits or refuses a node. It is called for every "alive" message about that node.
func (d *delegate) NotifyAlive(n *memberlist.Node) error {
	m, err := d.examine(n)
	if why, ok := err.(*refusal); ok && why.reason == otherCluster {
		d.table.drop(m.ID) // the member may have been admitted earlier, while either node had no cluster ID
	}
	return err
}

// NotifyMerge decides whether to exchange state with a remote node, given that node's member list. NotifyAlive
// filters individual members, so NotifyMerge refuses only in these cases:
//
//   - The list has no acceptable member.
//   - The list has members of another cluster but no members of this cluster. Any listed node without a
//     cluster ID is then joining the other cluster.
//   - This node is new, and a live member has the same name. The refusal keeps this node from partly joining the cluster.
//   - The list has a newer process of this node.
func (d *delegate) NotifyMerge(peers []*memberlist.Node) error {
	self := d.table.me()
	accepted, related := false, false
	var refused, foreign error
	for _, n := range peers {
		if n.State != memberlist.StateAlive && n.State != memberlist.StateSuspect {
			continue
		}
		m, err := d.examine(n)
		why, judged := err.(*refusal)
		switch {
		case err == nil && m.ID == self.ID:
		case err == nil:
			accepted = true
			related = related || m.ClusterID == self.ClusterID
		case judged && why.reason == otherCluster:
			refused, foreign = err, err
		case judged && why.reason == predecessor:
		case judged && why.reason == ownName && self.ClusterID == "":
			return err
		case judged && why.reason == ownIdentity:
			return err
		default:
			refused = err
		}
	}
	switch {
	case foreign != nil && !related:
		return foreign
	case accepted:
		return nil
	}
	return refused
}

// NotifyConflict is called when one process name appears at two addresses.
func (d *delegate) NotifyConflict(existing, other *memberlist.Node) {
	d.log.warn("conflict "+existing.Name,
		"refused a node that is already running at another address; check whether a copy of its data directory is in use",
		"node", existing.Name, "address", existing.Address(), "refused_address", other.Address())
}

// NotifyJoin is called when a node joins, after NotifyAlive has admitted it.
func (d *delegate) NotifyJoin(n *memberlist.Node) {
	if m, err := read(n); err == nil {
		d.table.alive(m)
	}
}

// NotifyUpdate is called when a node's metadata changes.
func (d *delegate) NotifyUpdate(n *memberlist.Node) { d.NotifyJoin(n) }

// NotifyLeave is called when a node has left or died.
func (d *delegate) NotifyLeave(n *memberlist.Node) {
	if m, err := parseNodeName(n.Name); err == nil {
		d.table.gone(m.ID, m.Epoch)
	}
}

// NotifyPingComplete records the round-trip time of a probe.
func (d *delegate) NotifyPingComplete(n *memberlist.Node, took time.Duration, _ []byte) {
	if m, err := parseNodeName(n.Name); err == nil {
		d.table.answered(m.ID, took)
	}
}

// AckPayload returns nil, because probe responses need no payload.
func (d *delegate) AckPayload() []byte { return nil }

// NodeMeta returns this node's metadata. Validate has already checked the size limit.
func (d *delegate) NodeMeta(limit int) []byte {
	b, err := encodeOwnMeta(d.table.me())
	if err != nil || len(b) > limit {
		d.log.warn("own metadata", "cannot encode this node's metadata for gossip", "error", err, "bytes", len(b))
		return []byte{metaVersion}
	}
	return b
}

// Warren's own gossip messages begin with a version and a kind. A node ignores the kinds that it does not know.
const (
	messageVersion = 1
	// A leave notice distinguishes a graceful shutdown from a failure. memberlist tracks that difference but does not expose it.
	leaveNoticeKind = 1
	claimKind       = 2
	beaconKind      = 3 // followed by the sender's ServerID; releases before 0.5.0 ignore it
)

func encodeLeaveNotice(name string) []byte {
	return append([]byte{messageVersion, leaveNoticeKind}, name...)
}

// NotifyMsg handles a beacon, a leave notice or a claim.
func (d *delegate) NotifyMsg(b []byte) {
	if id, ok := bytes.CutPrefix(b, []byte{messageVersion, beaconKind}); ok {
		d.table.recordBeacon(string(id))
	}
	if name, ok := bytes.CutPrefix(b, []byte{messageVersion, leaveNoticeKind}); ok {
		if m, err := parseNodeName(string(name)); err == nil {
			d.table.markLeaving(m.ID, m.Epoch)
		}
	}
	if body, ok := bytes.CutPrefix(b, []byte{messageVersion, claimKind}); ok {
		claim, err := decodeClaim(body)
		if err != nil {
			d.log.warn("invalid claim", "dropped an invalid gossip message", "error", err)
		} else if self := d.table.me(); claim.To == self.ID && claim.ClusterID != self.ClusterID && claim.Replaces(self.ID) {
			wait.TrySend(d.claims, claim) // a dropped value is reported again
		}
	}
}

// GetBroadcasts, LocalState and MergeRemoteState are unused, because gossip carries only membership.
func (d *delegate) GetBroadcasts(int, int) [][]byte { return nil }
func (d *delegate) LocalState(bool) []byte          { return nil }
func (d *delegate) MergeRemoteState([]byte, bool)   {}
