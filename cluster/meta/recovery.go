package meta

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/cluster/peer"
	pb "github.com/warrenmq/warren/proto"
)

// Only a leader can change a queue group's replicas, so a group cannot repair itself after permanently losing its majority. An operator can
// force recovery from the surviving replicas (Renew). Recovery is automatic only when there is nothing left to lose: all replicas were on
// removed nodes, and no other node has any of the group's data.

// ErrNotLost means that a group does not need a forced recovery.
var ErrNotLost = errors.New("the queue group still has a majority of its replicas")

// replicaStatusTimeout bounds the status query to one replica.
const replicaStatusTimeout = 2 * time.Second

// closedReplicaTimeout is the time limit for inspecting corrupt replicas. An inspection reads the snapshot and the recent entries.
const closedReplicaTimeout = 20 * time.Second

// Remains is the recovery plan for a group that has lost the majority of its replicas.
type Remains struct {
	Group   uint64
	Missing []string // nodes whose replica is unavailable, because the node is down or cannot open the replica
	Heir    string   // recovery source: the responding node with the longest log, or "" if no node has data
	Corrupt []string // the nodes in Missing whose replica is closed because of corruption
	// UnreadableEntries is the number of trailing log entries to erase if the recovery source is corrupt.
	UnreadableEntries uint64
	// Segments describes the segment files that the recovery source lacks. The unavailable ones are lost.
	Segments peer.SegmentGaps

	epoch uint64
}

// groupRecovery inspects the surviving replicas of queue groups, and forces the recovery of a group that has lost its majority.
type groupRecovery struct {
	cfg      *Config
	local    *localState
	proposer *proposer
}

// Lost returns a recovery plan for each group without a majority. The result reflects this node's view of the cluster.
func (gr *groupRecovery) Lost(ctx context.Context) (lost []Remains, err error) {
	groups := gr.local.Groups()
	all, errs := make([]Remains, len(groups)), make([]error, len(groups))
	var asking sync.WaitGroup
	for i, g := range groups {
		asking.Go(func() { all[i], errs[i] = gr.planRecovery(ctx, g) })
	}
	asking.Wait()
	for i, err := range errs {
		if err == nil {
			lost = append(lost, all[i])
		}
		if errors.Is(err, ErrNotLost) {
			errs[i] = nil
		}
	}
	return lost, errors.Join(errs...)
}

// Renew forces the recovery of a group that has lost its majority. The group continues from the longest surviving log. Data held only by
// the missing replicas is lost permanently, even if those replicas come back.
func (gr *groupRecovery) Renew(ctx context.Context, group uint64) (Remains, error) {
	g, err := gr.local.existing(group)
	if err != nil {
		return Remains{}, err
	}
	r, err := gr.planRecovery(ctx, g)
	if err != nil {
		return r, err
	}
	return r, gr.forceRecovery(ctx, r)
}

func (gr *groupRecovery) forceRecovery(ctx context.Context, r Remains) error {
	source := cmp.Or(r.Heir, gr.cfg.Self.ID)
	err := gr.proposer.change(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_Renew{Renew: &pb.MetaRenew{
		Group: r.Group, Life: r.epoch + 1, Heir: source, Empty: r.Heir == ""}}})
	if err != nil {
		return fmt.Errorf("force recovery of queue group %d: %w", r.Group, err)
	}
	if now, _ := gr.local.Group(r.Group); now.Life != r.epoch+1 || now.Heir != source {
		return errChanged
	}
	return nil
}

// planRecovery inspects a group's surviving replicas. It returns ErrNotLost if the group has a leader or can
// elect one.
func (gr *groupRecovery) planRecovery(ctx context.Context, g GroupInfo) (Remains, error) {
	r := Remains{Group: g.ID, epoch: g.Life}
	var most peer.Replica
	var closed, longest []string
	for id, e := range gr.replicaStatuses(ctx, g) {
		gone := errors.Is(e.err, ErrNotRunning) || status.Code(e.err) == codes.NotFound
		switch {
		case e.err != nil && !gone:
			return r, fmt.Errorf("node %s is running but did not report the state of its replica of queue group %d: %w", id, g.ID, e.err)
		case gone && slices.Contains(g.Replicas, id):
			r.Missing = append(r.Missing, id)
			if !errors.Is(e.err, ErrNotRunning) {
				closed = append(closed, id)
			}
		case e.State == "leader":
			return r, ErrNotLost
		case longer(e.Replica, most):
			most, r.Heir, longest = e.Replica, id, []string{id}
		case r.Heir != "" && !longer(most, e.Replica):
			longest = append(longest, id)
		}
	}
	if len(r.Missing) < (len(g.Replicas)+1)/2 {
		return r, ErrNotLost
	}
	r, err := gr.considerClosed(ctx, r, most, closed)
	if err != nil || r.Heir == "" {
		return r, err
	}
	if !slices.Contains(longest, r.Heir) { // a corrupt replica has the longest log
		longest = []string{r.Heir}
	}
	return gr.considerSegments(ctx, r, longest)
}

// considerClosed adds the corrupt replicas on the given nodes to a recovery plan. A corrupt replica becomes the recovery
// source if the readable part of its log is longer than every log seen so far.
func (gr *groupRecovery) considerClosed(ctx context.Context, r Remains, most peer.Replica, nodes []string) (Remains, error) {
	if gr.cfg.ClosedReplica == nil {
		return r, nil
	}
	ctx, cancel := context.WithTimeout(ctx, closedReplicaTimeout)
	defer cancel()
	for _, id := range nodes {
		c, err := gr.cfg.ClosedReplica(ctx, id, r.Group)
		if err != nil && status.Code(err) != codes.Unimplemented { // Unimplemented means that the node's version cannot recover corrupt replicas
			return r, fmt.Errorf("node %s did not report what is readable of its replica of queue group %d: %w", id, r.Group, err)
		}
		if c.Corrupt {
			r.Corrupt = append(r.Corrupt, id)
		}
		if readable := (peer.Replica{LastTerm: c.ReadableTerm, Last: c.ReadableIndex}); longer(readable, most) {
			most, r.Heir, r.UnreadableEntries = readable, id, c.LastIndex-c.ReadableIndex
		}
	}
	return r, nil
}

func longer(a, b peer.Replica) bool {
	return cmp.Or(cmp.Compare(a.LastTerm, b.LastTerm), cmp.Compare(a.Last, b.Last)) > 0
}

// replicaStatus is one node's response to a query about its replica of a group.
type replicaStatus struct {
	peer.Replica
	err error // ErrNotRunning if the node is down, codes.NotFound if it has no open replica
}

// replicaStatuses yields each node's ServerID and replica status. It queries all nodes, because former replicas may still have data.
func (gr *groupRecovery) replicaStatuses(ctx context.Context, g GroupInfo) iter.Seq2[string, replicaStatus] {
	ctx, cancel := context.WithTimeout(ctx, replicaStatusTimeout)
	defer cancel()
	alive := gr.cfg.living()
	hosts := slices.Clone(g.Replicas)
	for _, n := range gr.local.Nodes() {
		hosts = append(hosts, n.ID)
	}
	slices.Sort(hosts)
	hosts = slices.Compact(hosts)
	statuses := make([]replicaStatus, len(hosts))
	var asking sync.WaitGroup
	for i, id := range hosts {
		if !alive[id] {
			statuses[i].err = ErrNotRunning
			continue
		}
		asking.Go(func() { statuses[i].Replica, statuses[i].err = gr.cfg.Replica(ctx, id, g.ID) })
	}
	asking.Wait()
	return func(yield func(string, replicaStatus) bool) {
		for i, id := range hosts {
			if !yield(id, statuses[i]) {
				return
			}
		}
	}
}

// forceRecovery starts a new recovery epoch for a queue group, with the recovery source as its only current replica.
func (s *state) forceRecovery(c *pb.MetaRenew) error {
	g, known := s.groups[c.GetGroup()]
	switch {
	case !known:
		return fmt.Errorf("queue group %d: %w", c.GetGroup(), ErrNotFound)
	case c.GetLife() != g.Life+1:
		return nil // already recovered
	}
	source := []string{c.GetHeir()}
	if err := s.checkReplicas(source); err != nil {
		return err
	}
	others := slices.DeleteFunc(slices.Clone(g.Target), func(id string) bool { return id == c.GetHeir() || s.checkReplicas([]string{id}) != nil })
	g.Target = append(source, others[:min(len(others), MaxReplicas-1)]...)
	if !slices.Contains(g.Target, g.Preferred) {
		g.Preferred, g.Chosen = c.GetHeir(), false
	}
	g.Life, g.Heir, g.Empty = c.GetLife(), c.GetHeir(), c.GetEmpty()
	g.Initial, g.Replicas = nil, []string{c.GetHeir()}
	g.Term, g.Index = peer.FirstTerm(g.Life), 0 // makes replica reports from leaders of earlier recovery epochs count as stale
	s.groups[g.ID] = g
	return nil
}

// recoverLostGroups re-creates a group as empty if all its replicas were on removed nodes and none of its data survives.
func (t *leaderState) recoverLostGroups(ctx context.Context, v view) error {
	if slices.ContainsFunc(v.nodes, func(n Node) bool { return !v.alive[n.ID] }) {
		return nil // a node is down and may hold a replica unknown to the meta group
	}
	var errs error
	for _, g := range v.groups {
		if slices.ContainsFunc(g.Replicas, func(id string) bool { return !slices.Contains(v.forgotten, id) }) {
			continue
		}
		r, err := t.recovery.planRecovery(ctx, g)
		if errors.Is(err, ErrNotLost) || r.Heir != "" { // if data survives, such as on a non-voter, leave the recovery to an operator
			continue
		}
		if err == nil {
			err = t.recovery.forceRecovery(ctx, r)
		}
		if err == nil {
			t.log.Error("queue group re-created empty and its messages are lost: every node that had a replica was removed from the cluster",
				"queue_group", g.ID, "lost_replicas", g.Replicas)
			t.log.Info("audit", "who", "cluster", "what", "group.renewed", "id", g.ID, "lost", g.Replicas)
		}
		errs = errors.Join(errs, err)
	}
	return errs
}
