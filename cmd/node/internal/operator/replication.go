package operator

import (
	"time"

	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/membership"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cluster/security"
	"github.com/warrenmq/warren/cmd/node/internal/view"
)

// Replication reports the state of the cluster and of the local replicas.
type Replication struct {
	Name, Zone, Version string
	AMQPAddr            func() string
	Serving             func() bool
	Transactions        func() *management.TransactionStats
	View                *view.View
	Meta                *meta.Meta
	Host                *group.Host
	Members             *membership.Membership
	Storage             *log.Log
	Clock               *cluster.Clock
}

// Sight returns this node's own view of connectivity and replication.
func (r *Replication) Sight() management.Sight {
	s := management.Sight{
		Node: r.Name, Zone: r.Zone, Sees: []string{}, RoundTrips: make(map[string]float64), SyncTime: milliseconds(r.Storage.Stats().CommitP99),
	}
	s.Transactions = r.Transactions()
	if skew, known := r.Clock.Skew(); known {
		s.Clock = &management.ClockSkew{Offset: skew.Offset.Milliseconds(), Skew: skew.Spread.Milliseconds()}
	}
	s.MetadataLost = r.Meta.Status().Lost
	for _, m := range r.Members.Members() {
		if m.Alive {
			s.Sees = append(s.Sees, m.Name)
			if trip := r.Members.RoundTrip(m.ID); trip > 0 {
				s.RoundTrips[m.Name] = milliseconds(trip)
			}
		}
	}
	corrupt, sizes := r.Host.Damaged(), r.Storage.GroupBytes()
	for _, g := range r.Host.Groups() {
		f := g.Figures()
		m := management.GroupMember{
			Group: f.Group, Leading: f.Leading, Term: f.Term, LedSince: sinceEpoch(f.LedSince), Elections: f.Elections, Lately: f.Lately,
			Last: f.Last, Bytes: sizes[f.Group], NoLeader: f.Leader == "",
			Snapshot: f.Snapshot, SnapshotBytes: f.SnapshotBytes, SnapshotAt: sinceEpoch(f.SnapshotAt), Followers: []management.Follower{},
		}
		for _, other := range f.Followers {
			if r.Meta.Replaced(other.ServerID) { // skip a replaced server, because its node name now belongs to the new server
				continue
			}
			bytes, since := g.Lacks(other.Last)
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
func (r *Replication) Rebalance() { r.Host.Rebalance() }
