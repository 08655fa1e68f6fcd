package operator

import (
	"cmp"
	"net"
	"net/netip"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/log/stall"
	"github.com/warrenmq/warren/cluster/membership"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cluster/peer"
	"github.com/warrenmq/warren/cluster/security"
	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/cmd/node/internal/nodestate"
	"github.com/warrenmq/warren/cmd/node/internal/view"
	"github.com/warrenmq/warren/internal/health"
	"github.com/warrenmq/warren/internal/xslices"
)

// Status returns the same status as the control socket.
func (r *Replication) Status() any { return r.Outline() }

// Outline returns this node's view of the cluster. It omits the queue list, so its cost does not depend on the number of queues.
func (r *Replication) Outline() control.Status {
	m := r.Meta.Status()
	s := control.Status{
		Name: r.Name, ID: r.View.Self().Node, Epoch: r.View.Self().Epoch, Version: r.Version, ClusterID: m.ClusterID,
		Level: m.Level, Known: level.Known,
		Ready: r.Serving(), AMQP: r.AMQPAddr(),
		Meta: control.Meta{Leader: m.Leader, Term: m.Term, Applied: m.Applied, Voters: m.Voters, NonVoters: m.NonVoters},
	}
	alive := make(map[string]bool)
	for _, member := range r.View.Members() {
		alive[member.ID] = member.Alive
	}
	for _, node := range r.Meta.Nodes() {
		gossiped, _ := r.Members.Member(node.ID)
		address := reachable(cmp.Or(gossiped.AMQPAddr, node.AMQPAddr), gossiped.PeerAddr, node.PeerAddr)
		if node.ID == r.View.Self().Node {
			s.AMQP = reachable(s.AMQP, gossiped.PeerAddr, node.PeerAddr)
		}
		s.Nodes = append(s.Nodes, control.Member{
			ID: node.ID, Name: node.Name, AMQP: address, Zone: node.Zone, Alive: alive[node.ID], Drained: node.Drained, Level: node.Level,
		})
	}
	corrupt, remote := r.Host.CorruptReplicas(), r.View.RemoteLeaders()
	for _, g := range r.Meta.Groups() {
		status := control.Group{ID: g.ID, Replicas: g.Replicas, Target: g.Target, Preferred: g.Preferred, Size: g.Size}
		if replica, ok := r.Host.Group(g.ID); ok {
			here := replica.Status()
			status.Leader, status.Term, status.Last, status.Applied = here.Leader, here.Term, here.Last, here.Applied
			status.Level = here.Level
		}
		status.Leader = cmp.Or(remote[g.ID], status.Leader)
		if cause := corrupt[g.ID]; cause != nil {
			status.Damaged = cause.Error()
		}
		s.Groups = append(s.Groups, status)
	}
	return s
}

// reachable replaces a wildcard host in a listener's address. It uses the first non-wildcard host among the node's other addresses. If
// there is no such host, it returns the address unchanged.
func reachable(listener string, others ...string) string {
	_, port, err := net.SplitHostPort(listener)
	if err != nil {
		return listener
	}
	for _, address := range append([]string{listener}, others...) {
		host, _, _ := net.SplitHostPort(address) // "" if the address is unknown
		if ip, err := netip.ParseAddr(host); host != "" && (err != nil || !ip.IsUnspecified()) {
			return net.JoinHostPort(host, port)
		}
	}
	return listener
}

// WithQueues returns this node's view of the cluster, including the leader of each queue.
func (r *Replication) WithQueues() control.Status {
	s := r.Outline()
	leaders := make(map[uint64]string)
	for _, g := range s.Groups {
		leaders[g.ID] = g.Leader
	}
	r.Meta.View(func(t *topology.Topology) {
		for _, vhost := range t.VHosts() {
			for _, q := range t.Queues(vhost) {
				status := control.Queue{VHost: q.VHost, Name: q.Name, ID: uint64(q.ID), Group: q.Group, Home: q.Home, Leader: q.Home}
				if q.Group != 0 {
					status.Leader = leaders[q.Group]
				}
				s.Queues = append(s.Queues, status)
			}
		}
	})
	return s
}

// Digests returns a checksum of each local replica's state, for comparison with other nodes. It is slow.
func (r *Replication) Digests() []group.Digest {
	return xslices.Map(r.Host.Groups(), func(g *group.Group) group.Digest { return g.Digest() })
}

// Replication reports the state of the cluster and of the local replicas.
type Replication struct {
	Name, Zone, Version string
	AMQPAddr            func() string
	Serving             func() bool
	Report              func() health.Report
	Transactions        func() *management.TransactionStats
	View                *view.View
	Meta                *meta.Meta
	Host                *group.Host
	Members             *membership.Membership
	Storage             *log.Log
	Clock               *cluster.Clock
	Conns               *peer.Conns
	Slowness            func() (cause string, delay time.Duration) // of this node
	Disk                func() stall.State
}

// Sight returns this node's own view of connectivity and replication.
func (r *Replication) Sight() management.LocalView {
	s := management.LocalView{
		Node: r.Name, Zone: r.Zone, Sees: []string{}, RoundTrips: make(map[string]float64), SyncTime: milliseconds(r.Storage.Stats().CommitP99),
	}
	report := r.Report()
	s.Transactions, s.Report = r.Transactions(), &report
	if skew, known := r.Clock.Skew(); known {
		s.Clock = &management.ClockSkew{Offset: skew.Offset.Milliseconds(), Skew: skew.Spread.Milliseconds()}
	}
	r.addSlowness(&s)
	s.MetadataLost = r.Meta.Status().Lost
	for _, m := range r.Members.Members() {
		if m.Alive {
			s.Sees = append(s.Sees, m.Name)
			if trip := r.Members.RoundTrip(m.ID); trip > 0 {
				s.RoundTrips[m.Name] = milliseconds(trip)
			}
		}
	}
	corrupt, sizes := r.Host.CorruptReplicas(), r.Storage.GroupBytes()
	for _, g := range r.Host.Groups() {
		f := g.Stats()
		m := management.GroupMember{
			Group: f.Group, Leading: f.Leading, Term: f.Term, LedSince: sinceEpoch(f.LedSince), Elections: f.Elections, Lately: f.Lately,
			Last: f.Last, Bytes: sizes[f.Group], NoLeader: f.Leader == "",
			Snapshot: f.Snapshot, SnapshotBytes: f.SnapshotBytes, SnapshotAt: sinceEpoch(f.SnapshotAt), Followers: []management.Follower{},
			MissingSegments: g.MissingSegments(), Tiering: tieringOf(g.Tiering()),
		}
		if f.Leading {
			m.Unavailable, m.SegmentsNowhere = g.UnavailableFiles()
		}
		for _, other := range f.Followers {
			if r.Meta.Replaced(other.ServerID) { // skip a replaced server, because its node name now belongs to the new server
				continue
			}
			bytes, since := g.FollowerLag(other.Last)
			m.Followers = append(m.Followers, management.Follower{
				Node: security.NodeName(other.ServerID), Voter: other.Voter, Last: other.Last, Bytes: bytes,
				Since: sinceEpoch(since), Heard: silentSince(other.Heard, f.LedSince),
				Overdue: other.Last < f.Last && time.Since(since) > silence,
			})
		}
		s.Groups = append(s.Groups, m)
	}
	for id := range corrupt { // a corrupt replica is closed, so the loop above omits it
		s.Groups = append(s.Groups, management.GroupMember{Group: id, Damaged: true, Followers: []management.Follower{}})
	}
	return s
}

func tieringOf(s group.TieringStatus) health.Tiering {
	t := health.Tiering{
		Streams: uint64(s.Streams), Offloaded: uint64(s.OffloadedSegments), WaitingBytes: s.DueBytes, Error: s.Error, Unlisted: s.Unlisted,
		Deletions: uint64(s.AwaitingDeletion), Orphans: uint64(s.Orphans), KeptFiles: uint64(s.KeptFiles),
		FormerCluster: uint64(s.FormerSegments), FormerID: s.FormerID,
		ScrubRemaining: s.ScrubRemainingBytes, ScrubFailures: uint64(s.ScrubFailures),
	}
	if !s.DueSince.IsZero() {
		t.WaitingFor = time.Since(s.DueSince)
	}
	return t
}

// addSlowness adds the facts that tell a slow node from one that is down.
func (r *Replication) addSlowness(s *management.LocalView) {
	if cause, delay := r.Slowness(); cause != "" {
		s.Slow = &management.Slowness{Cause: cause, Delay: delay.Milliseconds()}
	} else if r.Disk() != stall.Healthy {
		s.Slow = &management.Slowness{Cause: "disk"}
	}
	for _, n := range r.Meta.Nodes() {
		if n.Name == r.Name {
			continue
		}
		if r.Conns.LinkStatus(n.ID).Healthy {
			s.Connected = append(s.Connected, n.Name)
		}
		if r.View.Announced(n.ID, nodestate.FlagSlow|nodestate.FlagDiskStalled) {
			s.SlowPeers = append(s.SlowPeers, n.Name)
		}
	}
}

// silence is the time without a response after which an idle follower is reported as silent.
const silence = 3 * time.Second

// silentSince returns when an unresponsive follower last responded, or when the leader was elected if the follower never responded. It
// returns 0 for a responsive follower. Reporting that follower's last response would send watching clients an update on every heartbeat,
// even in an idle cluster.
func silentSince(heard, ledSince time.Time) int64 {
	if heard.IsZero() {
		heard = ledSince
	}
	if time.Since(heard) < silence {
		return 0
	}
	return sinceEpoch(heard)
}

func milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// sinceEpoch returns t in Unix milliseconds, or 0 for the zero time.
func sinceEpoch(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMilli()
}

// Rebalance transfers the leadership of each group that this node leads to the group's preferred leader.
// Unlike Host.Rebalance, it leaves no request with a follower, which would act on it after its next election.
func (r *Replication) Rebalance() {
	for _, g := range r.Meta.Groups() {
		r.Host.Transfer(g.ID, "")
	}
}
