package meta

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/tick"
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xslices"
	pb "github.com/warrenmq/warren/proto"
)

const (
	housekeepingInterval = time.Second
	// firstWait is how long a new cluster waits for all expected nodes before creating its first queue groups. Groups created earlier would
	// start with too few replicas.
	firstWait = 15 * time.Second
)

// housekeeper runs the meta group leader's periodic work.
type housekeeper struct {
	cfg          *Config
	log          *slog.Logger
	fsm          *fsm
	local        *localState
	node         *raftNode
	bootstrap    *bootstrapState
	definitions  *definitionStore
	grants       *grants
	membership   *membership
	mqtt         *MQTTStore
	proposer     *proposer
	recovery     *groupRecovery
	remover      *nodeRemover
	workerStore  *WorkerStore
	housekeeping chan struct{} // starts a round of housekeeping
}

// leaderState holds the meta group leader's observations from its current term.
type leaderState struct {
	*housekeeper
	raft    *raft.Raft
	term    uint64
	since   time.Time
	dead    deadSince // includes the nodes that run but are unreachable
	stopped deadSince
	kept    map[string]bool // the servers for which a warning says that they cannot be forgotten

	placer         *placer
	census         census
	warnedOfOptIns bool
	workers        workerTimers
}

// lead runs housekeeping while this node leads the meta group.
func (h *housekeeper) lead(ctx context.Context, r *raft.Raft) {
	var t *leaderState
	for {
		select {
		case <-tick.Next(housekeepingInterval):
		case <-h.housekeeping:
		case <-r.LeaderCh():
		case <-ctx.Done():
			return
		}
		if _, err := h.node.leads(); err != nil {
			t = nil
			continue
		}
		if term := r.CurrentTerm(); t == nil || t.term != term {
			if h.node.calls.do(func() raft.Future { return r.Barrier(enqueueTimeout) }) != nil {
				continue
			}
			h.log.Info("this node is now the meta group leader", "term", term)
			t = &leaderState{housekeeper: h, raft: r, term: term, since: time.Now(), dead: make(deadSince), stopped: make(deadSince),
				kept: make(map[string]bool)}
			t.placer = &placer{cfg: h.cfg, log: h.log, proposer: h.proposer, since: t.since, dead: t.dead,
				underReplicated: make(map[uint64]int), moves: make(map[uint64]moveProgress), created: make(map[string]uint64)}
		}
		if err := t.housekeep(ctx); err != nil && ctx.Err() == nil && !isNotLeader(err) && !errors.Is(err, raft.ErrLeadershipLost) {
			h.log.Warn("cluster housekeeping failed; will retry", "error", err)
		}
	}
}

// housekeep runs one round of housekeeping. Steps that fail are retried in the next round.
func (t *leaderState) housekeep(ctx context.Context) error {
	v := t.inspect(ctx)
	if v.clusterID == "" {
		// The cluster is new. Raise its level before writing the initial definitions, so that they are applied under the newest rules.
		v.expect = t.cfg.Expect
		if t.awaitsNodes(v) {
			return nil
		}
		if err := t.raise(ctx, v); err != nil {
			return err
		}
		if err := t.form(ctx); err != nil {
			return err
		}
		wait.Signal(t.housekeeping)
		return nil
	}
	if t.bootstrap.standalonePending() {
		return t.standAlone(ctx)
	}
	if slices.Contains(v.forgotten, t.cfg.Self.ID) { // the group ignores this node's commands, and only another leader can remove it
		return errors.Join(t.members(ctx, v), t.resign(ctx, v))
	}
	t.warnOfOptIns(v)
	return errors.Join(
		t.forget(ctx, v),
		t.members(ctx, v),
		t.finishRetirements(ctx, v),
		t.raise(ctx, v),
		t.recoverLostGroups(ctx, v),
		t.placer.groups(ctx, v),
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
	lastGroup uint64
	closed    bool // see pair.State.Closed
	frozen    bool // see pair.State.Frozen
	groups    []GroupInfo
	all       []GroupInfo    // includes the unlisted groups that still have replicas
	removed   []GroupInfo    // the latest removed groups
	queues    map[uint64]int // number of queues in each group
	retained  uint64         // the group that stores the retained MQTT messages
	sizes     map[uint64]int // replica count requested by policy, for each group
	census    census
	alive     map[string]bool
	stuck     map[uint64]bool     // groups whose move has made no progress for a long time
	ended     map[string]uint64   // epoch of each node's latest process known to have exited
	awaited   map[string][]uint64 // the groups that wait for each replaced server; set by leaderState.forget
}

func (t *leaderState) inspect(ctx context.Context) view {
	v := view{queues: make(map[uint64]int), alive: map[string]bool{t.cfg.Self.ID: true}, ended: make(map[string]uint64),
		awaited: make(map[string][]uint64)}
	for _, mem := range t.cfg.Members() {
		if mem.Ended {
			v.ended[mem.ID] = max(v.ended[mem.ID], mem.Epoch)
		}
		v.alive[mem.ID] = v.alive[mem.ID] || (mem.Alive && !mem.Unreachable)
	}
	t.fsm.view(func(s *state) {
		v.clusterID, v.expect, v.nodes, v.groups = s.clusterID, s.expect, s.sortedNodes(), s.sortedGroups()
		v.forgotten, v.level, v.lastGroup, v.sizes = s.forgotten, s.level, s.lastGroup, s.topology.GroupSizes()
		v.closed, v.frozen, v.retained = s.pair.Closed, s.pair.Frozen, s.mqtt.RetainedGroup()
		if time.Since(t.census.taken) >= censusInterval {
			t.census = takeCensus(s.topology)
		}
		v.census, v.all, v.removed = t.census, s.groupsWithReplicas(), s.removed
		for _, g := range v.groups {
			v.queues[g.ID] = s.topology.CountIn(g.ID)
		}
	})
	t.dead.update(v.nodes, v.alive)
	t.stopped.update(v.nodes, t.cfg.living())
	v.stuck = t.placer.stuck(ctx, v)
	return v
}

// deadSince holds the time at which the leader first saw each dead node as dead.
type deadSince map[string]time.Time

func (s deadSince) update(nodes []Node, alive map[string]bool) {
	for _, n := range nodes {
		if alive[n.ID] {
			delete(s, n.ID)
		} else if _, known := s[n.ID]; !known {
			s[n.ID] = time.Now()
		}
	}
}

// atLeast reports whether the leader has considered the node dead for at least d.
func (s deadSince) atLeast(id string, d time.Duration) bool {
	since, dead := s[id]
	return dead && time.Since(since) >= d
}

func (t *leaderState) form(ctx context.Context) error {
	f := &pb.MetaForm{ClusterId: t.bootstrap.clusterID(), Expect: uint32(t.cfg.Expect)}
	users, permissions := t.cfg.Users, t.cfg.Permissions
	if users == nil {
		var err error
		if users, permissions, err = firstUsers(); err != nil {
			return err
		}
	}
	for _, c := range t.cfg.Definitions {
		f.Topology = append(f.Topology, topology.EncodeCommand(t.cfg.Limits.Attach(c)))
	}
	f.Users, f.Permissions = xslices.Map(users, userToProto), xslices.Map(permissions, permissionToProto)
	err := t.proposer.propose(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_Form{Form: f}}).err
	if err == nil && t.cfg.Began != nil {
		t.cfg.Began()
	}
	return err
}

// WakeHousekeeping starts a round of housekeeping now. Call it when the membership has changed.
func (h *housekeeper) WakeHousekeeping() { wait.Signal(h.housekeeping) }
