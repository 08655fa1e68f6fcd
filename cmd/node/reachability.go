package node

import (
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/cluster/security"
)

// Sight returns this node's own view of connectivity and replication.
func (l local) Sight() management.Sight {
	n := l.n
	s := management.Sight{Node: n.cfg.Name, Zone: n.cfg.Zone, Sees: []string{}, RoundTrips: make(map[string]float64), SyncTime: milliseconds(n.log.Stats().CommitP99)}
	s.Transactions = n.transactionStats()
	if skew, known := n.clock.Skew(); known {
		s.Clock = &management.ClockSkew{Offset: skew.Offset.Milliseconds(), Skew: skew.Spread.Milliseconds()}
	}
	s.MetadataLost = n.meta.Status().Lost
	for _, m := range n.members.Members() {
		if m.Alive {
			s.Sees = append(s.Sees, m.Name)
			if trip := n.members.RoundTrip(m.ID); trip > 0 {
				s.RoundTrips[m.Name] = milliseconds(trip)
			}
		}
	}
	damaged, sizes := n.host.Damaged(), n.log.GroupBytes()
	for _, g := range n.host.Groups() {
		f := g.Figures()
		m := management.GroupMember{
			Group: f.Group, Leading: f.Leading, Term: f.Term, LedSince: sinceEpoch(f.LedSince), Elections: f.Elections, Lately: f.Lately,
			Last: f.Last, Bytes: sizes[f.Group], NoLeader: f.Leader == "",
			Snapshot: f.Snapshot, SnapshotBytes: f.SnapshotBytes, SnapshotAt: sinceEpoch(f.SnapshotAt), Followers: []management.Follower{},
		}
		for _, other := range f.Followers {
			if n.meta.Replaced(other.ServerID) { // followers go by name, and a new node may have this one
				continue
			}
			bytes, since := g.Lacks(other.Last)
			m.Followers = append(m.Followers, management.Follower{
				Node: security.NodeName(other.ServerID), Voter: other.Voter, Last: other.Last, Bytes: bytes, Since: sinceEpoch(since), Heard: silentSince(other.Heard, f.LedSince),
				Overdue: other.Last < f.Last && time.Since(since) > silence,
			})
		}
		s.Groups = append(s.Groups, m)
	}
	for id := range damaged { // a corrupt replica is closed, so the loop above omits it
		s.Groups = append(s.Groups, management.GroupMember{Group: id, Damaged: true, Followers: []management.Follower{}})
	}
	return s
}

// silence is how long an idle follower may go without responding.
const silence = 3 * time.Second

// silentSince returns the time of a silent follower's last response, or of the election if it never responded. It
// returns 0 for a responsive follower, so that an idle cluster causes no updates for watchers.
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

// Rebalance transfers the groups that this node leads to their preferred leaders.
func (l local) Rebalance() { l.n.host.Rebalance() }

// Groups returns the placement of the queue groups, with node names.
func (n operatorsNodes) Groups() (list []management.GroupPlan) {
	for _, g := range n.meta.Groups() {
		plan := management.GroupPlan{ID: g.ID, Preferred: security.NodeName(g.Preferred), Chosen: g.Chosen, Size: max(g.Size, len(g.Target))}
		for _, id := range g.Replicas {
			plan.Replicas = append(plan.Replicas, security.NodeName(id))
			if n.meta.Replaced(id) {
				plan.Replaced = append(plan.Replaced, security.NodeName(id))
			}
		}
		for _, id := range g.Target {
			plan.Target = append(plan.Target, security.NodeName(id))
		}
		slices.Sort(plan.Replicas)
		list = append(list, plan)
	}
	return list
}
