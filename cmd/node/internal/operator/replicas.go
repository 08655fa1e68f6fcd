package operator

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cluster/peer"
	"github.com/warrenmq/warren/cluster/security"
	"github.com/warrenmq/warren/cmd/node/internal/adapt"
	"github.com/warrenmq/warren/cmd/node/internal/view"
	"github.com/warrenmq/warren/internal/xslices"
)

// Queues implements management.Queues.
type Queues struct {
	adapt.Queues
	view    *view.View
	leaders *view.LeaderCache
}

// NewQueues returns a Queues with its own leader cache.
func NewQueues(q adapt.Queues, v *view.View) Queues { return Queues{q, v, &view.LeaderCache{View: v}} }

// Place returns the node names of a queue's leader and replicas.
func (q Queues) Place(d *topology.Queue) (p management.Place) {
	if d.Group == 0 {
		return management.Place{Leader: security.NodeName(d.Home)}
	}
	replicas := q.view.Replicas(d.Group)
	p.Leader = security.NodeName(q.leaders.Leader(d.Group))
	for _, id := range replicas {
		p.Members = append(p.Members, security.NodeName(id))
		if q.view.Alive(id) {
			p.Online = append(p.Online, security.NodeName(id))
		}
	}
	return p
}

// Replicas implements core.Config.Replicas.
func (q Queues) Replicas(d *topology.Queue) (leader string, replicas []string) {
	p := q.Place(d)
	if d.Group == 0 {
		return p.Leader, []string{p.Leader}
	}
	return p.Leader, p.Members
}

// Replicas implements management.Replicas.
type Replicas struct {
	*meta.Meta
	Transports *peer.Transports
}

// Replicas queries all replicas of a group concurrently.
func (r Replicas) Replicas(ctx context.Context, group uint64) []management.Replica {
	ctx, cancel := context.WithTimeout(ctx, view.ReplicaTimeout)
	defer cancel()
	g, _ := r.Group(group)
	ids := slices.Concat(g.Replicas, slices.DeleteFunc(slices.Clone(g.Target), func(id string) bool { return slices.Contains(g.Replicas, id) }))
	list := make([]management.Replica, len(ids))
	var queries sync.WaitGroup
	for i, id := range ids {
		queries.Go(func() {
			a, err := r.Transports.Replica(ctx, id, group)
			list[i] = management.Replica{
				Node: security.NodeName(id), Voter: slices.Contains(g.Replicas, id), Err: err, State: a.State,
				Last: a.Last, Applied: a.Applied, Committed: a.Committed, Snapshot: a.Snapshot, Term: a.Term, Version: r.Level(),
			}
		})
	}
	queries.Wait()
	slices.SortFunc(list, func(a, b management.Replica) int { return strings.Compare(a.Node, b.Node) })
	return list
}

// Lost returns a recovery plan for each group that has lost its majority.
func (r Replicas) Lost(ctx context.Context) (list []management.Remains, err error) {
	lost, err := r.Meta.Lost(ctx)
	for _, one := range lost {
		list = append(list, recoveryPlan(one))
	}
	return list, err
}

// Recover forces the recovery of a group that has lost its majority.
func (r Replicas) Recover(ctx context.Context, group uint64) (management.Remains, error) {
	left, err := r.ForceRecovery(ctx, group)
	return recoveryPlan(left), err
}

func recoveryPlan(r meta.RecoveryPlan) management.Remains {
	missing := xslices.Map(r.Missing, security.NodeName)
	plan := management.Remains{Group: r.Group, Missing: missing, Heir: security.NodeName(r.Heir), UnreadableEntries: r.UnreadableEntries}
	plan.LostSegments, plan.LostMessages = r.Segments.Unavailable, r.Segments.Messages
	for _, id := range r.Corrupt {
		plan.Corrupt = append(plan.Corrupt, security.NodeName(id))
	}
	return plan
}
