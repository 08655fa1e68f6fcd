package meta

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/tick"
	pb "github.com/warrenmq/warren/proto"
)

const (
	housekeepingInterval = time.Second
	// firstWait is how long a new cluster waits for all expected nodes before creating its first queue groups. Groups created earlier would
	// start with too few replicas.
	firstWait = 15 * time.Second
)

// leaderState holds the meta group leader's observations from its current term.
type leaderState struct {
	m     *Meta
	raft  *raft.Raft
	term  uint64
	since time.Time
	dead  map[string]time.Time // time at which each dead node was first seen dead

	moves           map[uint64]moveProgress // progress of the groups whose replicas are moving
	polled          time.Time               // when the progress of the moves was last polled
	uneven          time.Time               // when queue leadership became unbalanced; zero if it is balanced
	underReplicated map[uint64]int          // replica count requested by policy, for each under-replicated group
	warnedOfOptIns  bool
	workers         workerTimers
}

// lead runs housekeeping while this node leads the meta group.
func (m *Meta) lead(ctx context.Context, r *raft.Raft) {
	var t *leaderState
	for {
		select {
		case <-tick.Next(housekeepingInterval):
		case <-m.wake:
		case <-r.LeaderCh():
		case <-ctx.Done():
			return
		}
		if _, err := m.leads(); err != nil {
			t = nil
			continue
		}
		if term := r.CurrentTerm(); t == nil || t.term != term {
			if m.calls.do(func() raft.Future { return r.Barrier(enqueueTimeout) }) != nil {
				continue
			}
			m.log.Info("this node is now the meta group leader", "term", term)
			t = &leaderState{m: m, raft: r, term: term, since: time.Now(), dead: make(map[string]time.Time),
				underReplicated: make(map[uint64]int), moves: make(map[uint64]moveProgress)}
		}
		if err := t.housekeep(ctx); err != nil && ctx.Err() == nil && !isNotLeader(err) && !errors.Is(err, raft.ErrLeadershipLost) {
			m.log.Warn("cluster housekeeping failed; will retry", "error", err)
		}
	}
}

// housekeep runs one round of housekeeping. Steps that fail are retried in the next round.
func (t *leaderState) housekeep(ctx context.Context) error {
	v := t.inspect(ctx)
	if v.clusterID == "" {
		// The cluster is new. Raise its level before writing the initial definitions, so that they are applied under the newest rules.
		v.expect = t.m.cfg.Expect
		if t.awaitsNodes(v) {
			return nil
		}
		if err := t.raise(ctx, v); err != nil {
			return err
		}
		if err := t.form(ctx); err != nil {
			return err
		}
		t.m.wakeHousekeeping()
		return nil
	}
	if t.m.bootstrap.standalonePending() {
		return t.standAlone(ctx)
	}
	t.warnOfOptIns(v)
	return errors.Join(
		t.forget(ctx, v),
		t.members(ctx, v),
		t.finishRetirements(ctx, v),
		t.raise(ctx, v),
		t.recoverLostGroups(ctx, v),
		t.groups(ctx, v),
		t.transients(ctx, v),
		t.mqttSessions(ctx, v),
		t.assignWorkers(ctx, v),
		t.reinstate(ctx, v),
		t.lifetimes(ctx, v),
	)
}

// view is the input to housekeeping: the replicated state and the liveness of the nodes.
type view struct {
	clusterID string
	expect    int
	nodes     []Node
	forgotten []string
	level     uint64
	groups    []GroupInfo
	queues    map[uint64]int // number of queues in each group
	sizes     map[uint64]int // replica count requested by policy, for each group
	alive     map[string]bool
	stuck     map[uint64]bool   // groups whose move has made no progress for a long time
	ended     map[string]uint64 // epoch of each node's latest process known to have exited
}

func (t *leaderState) inspect(ctx context.Context) view {
	v := view{queues: make(map[uint64]int), alive: map[string]bool{t.m.cfg.Self.ID: true}, ended: make(map[string]uint64)}
	for _, mem := range t.m.cfg.Members() {
		if mem.Ended {
			v.ended[mem.ID] = max(v.ended[mem.ID], mem.Epoch)
		}
		v.alive[mem.ID] = v.alive[mem.ID] || mem.Alive
	}
	t.m.fsm.view(func(s *state) {
		v.clusterID, v.expect, v.nodes, v.groups = s.clusterID, s.expect, s.sortedNodes(), s.sortedGroups()
		v.forgotten, v.level, v.sizes = s.forgotten, s.level, s.topology.GroupSizes()
		for _, g := range v.groups {
			v.queues[g.ID] = s.topology.CountIn(g.ID)
		}
	})
	for _, n := range v.nodes {
		if v.alive[n.ID] {
			delete(t.dead, n.ID)
		} else if _, known := t.dead[n.ID]; !known {
			t.dead[n.ID] = time.Now()
		}
	}
	v.stuck = t.stuck(ctx, v)
	return v
}

// deadFor reports whether the leader has considered the node dead for at least d.
func (t *leaderState) deadFor(id string, d time.Duration) bool {
	since, dead := t.dead[id]
	return dead && time.Since(since) >= d
}

// forget removes a server if a new server has taken its name, or if it has been dead for longer than ForgetAfter.
func (t *leaderState) forget(ctx context.Context, v view) error {
	var errs error
	for _, n := range v.nodes {
		after, lost := t.m.cfg.ForgetAfter, superseded(v.nodes, n.ID)
		late := after > 0 && t.deadFor(n.ID, after) && len(needed(v.groups, n.ID, v.alive)) == 0
		if v.alive[n.ID] || (!lost && !late) {
			continue
		}
		if !lost && len(t.m.neededForSegments(ctx, v.groups, n.ID, v.alive)) > 0 {
			continue
		}
		t.m.log.Warn("removing a node that was replaced or has been down for too long", "node", n.ID, "replaced", lost)
		errs = errors.Join(errs, t.m.forget(ctx, n.ID))
	}
	return errs
}

func (t *leaderState) form(ctx context.Context) error {
	f := &pb.MetaForm{ClusterId: t.m.ClusterID(), Expect: uint32(t.m.cfg.Expect)}
	users, permissions := t.m.cfg.Users, t.m.cfg.Permissions
	if users == nil {
		var err error
		if users, permissions, err = firstUsers(); err != nil {
			return err
		}
	}
	for _, c := range t.m.cfg.Definitions {
		f.Topology = append(f.Topology, topology.EncodeCommand(t.m.cfg.Limits.Attach(c)))
	}
	for _, u := range users {
		f.Users = append(f.Users, userToProto(u))
	}
	for _, p := range permissions {
		f.Permissions = append(f.Permissions, permissionToProto(p))
	}
	err := t.m.propose(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_Form{Form: f}}).err
	if err == nil && t.m.cfg.Began != nil {
		t.m.cfg.Began()
	}
	return err
}

// transients deletes the transient queues of dead nodes. It normally waits DropAfter, in case the node is only unreachable. If the process
// is known to have exited, it does not wait, because clients are about to redeclare the queues, and a publish to an old queue blocks until
// that queue is deleted.
func (t *leaderState) transients(ctx context.Context, v view) error {
	var errs error
	for _, n := range v.nodes {
		if v.ended[n.ID] < n.Epoch && !t.deadFor(n.ID, t.m.cfg.DropAfter) {
			continue
		}
		var left int
		t.m.View(func(defs *topology.Topology) { left = len(defs.QueuesAt(n.ID)) })
		if left == 0 {
			continue
		}
		t.m.log.Info("deleting the transient queues of a node that is down", "node", n.ID, "queues", left)
		_, _, err := t.m.Propose(ctx, topology.DropTransient{Home: n.ID, BeforeEpoch: n.Epoch + 1})
		errs = errors.Join(errs, err)
	}
	return errs
}

// lifetimes records which processes overlap in time and which processes have exited. These records determine the lifetime of non-durable
// exchanges (lifetime.go).
func (t *leaderState) lifetimes(ctx context.Context, v view) error {
	var errs error
	for _, n := range v.nodes {
		if n.Ended || !t.deadFor(n.ID, t.m.cfg.DropAfter) {
			continue
		}
		errs = errors.Join(errs, t.m.propose(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_End{
			End: &pb.MetaProcess{Id: n.ID, Epoch: n.Epoch}}}).err)
	}
	met, first, differ := &pb.MetaOverlap{}, uint64(0), false
	for _, p := range t.m.alive() {
		i := slices.IndexFunc(v.nodes, func(n Node) bool { return n.ID == p.GetId() && n.Epoch == p.GetEpoch() })
		if i < 0 {
			continue // the process has not registered yet
		}
		if len(met.Processes) == 0 {
			first = v.nodes[i].Since
		}
		differ = differ || v.nodes[i].Since != first
		met.Processes = append(met.Processes, p)
	}
	if differ {
		errs = errors.Join(errs, t.m.propose(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_Overlap{Overlap: met}}).err)
	}
	return errs
}
