package meta

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/internal/firstelection"
)

// Meta is this node's member of the meta group. It constructs, starts and stops its parts, and promotes their exported methods.
type Meta struct {
	*localState
	*raftNode
	*stallDetector
	*visibility
	*readBarrier
	*deletions
	*doubts
	*definitionStore
	*userStore
	*bootstrapper
	*membership
	*groupAdmin
	*groupRecovery
	*nodeRemover
	*housekeeper

	cfg       *Config // shared by all parts; read-only after New
	fsm       *fsm
	notifier  *notifier
	grants    *grants
	proposer  *proposer
	announcer *announcer
	mqtt      *MQTTStore
	workers   *WorkerStore
}

// New creates this node's member of the meta group. Call Run to start it.
func New(cfg Config) (*Meta, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults()
	m := &Meta{cfg: &cfg, stallDetector: newStallDetector(cfg.StallTimeout)}
	cfg.Stores.Stable = monitoredStable{cfg.Stores.Stable, m.stallDetector}
	var err error
	if cfg.Stores.Log, err = raft.NewLogCache(cachedEntries, monitoredLog{cfg.Stores.Log, m.stallDetector}); err != nil {
		return nil, fmt.Errorf("create the cache of the meta group's log: %w", err)
	}
	bootstrap, err := openBootstrapState(cfg.Stores.Stable, cfg.Self.Epoch, cfg.Self.Level)
	if err != nil {
		return nil, err
	}
	m.buildReplication(bootstrap)
	m.buildServices(bootstrap)
	return m, nil
}

// buildReplication creates the state machine, and the parts that commit commands and make reads linearizable.
func (m *Meta) buildReplication(bootstrap *bootstrapState) {
	cfg, self := m.cfg, m.cfg.Self
	proposals := newProposals(self.ID, self.Epoch)
	m.notifier = newNotifier(self.ID)
	f := &fsm{
		state: newState(), committed: m.notifier.committed, finish: proposals.finish, restored: proposals.restored,
		self: mqttstate.Process{Node: self.ID, Epoch: self.Epoch}, events: &eventSource{to: cfg.Events, proposals: proposals},
	}
	node := &raftNode{cfg: cfg, log: cfg.Logger, fsm: f, bootstrap: bootstrap, stalls: m.stallDetector, refused: make(chan error, 1)}
	f.reached, f.refused = node.reached, node.refuse
	m.deletions = newDeletions(process{self.ID, self.Epoch}, f)
	f.deletions, f.events.deletions = m.deletions, m.deletions
	f.state.topology.SetAnnouncedDeletions(m.deletions.has)
	f.state.known = self.Level
	m.fsm, m.localState, m.raftNode = f, &localState{f}, node

	m.grants = &grants{cfg: cfg, node: node}
	m.visibility = &visibility{cfg: cfg, fsm: f, grants: m.grants,
		watches: make(chan *remote), stopped: make(chan struct{}), nodes: make(map[process]*remote)}
	m.proposer = &proposer{cfg: cfg, fsm: f, node: node, deletions: m.deletions, visibility: m.visibility,
		proposals: proposals, appender: newAppender(self.ID, &node.calls)}
	m.readBarrier = &readBarrier{cfg: cfg, fsm: f, node: node, deletions: m.deletions, grants: m.grants,
		barriers: newBarriers(), commits: newBarriers(), lease: newLease(m.visibility.awaitDefinitionsVisible)}
}

// buildServices creates the parts that use replication. A part depends only on the parts created before it.
func (m *Meta) buildServices(bootstrap *bootstrapState) {
	cfg, log, f, local, node, lease := m.cfg, m.cfg.Logger, m.fsm, m.localState, m.raftNode, m.Lease()
	ready, housekeeping := make(chan struct{}), make(chan struct{}, 1)

	m.doubts = &doubts{cfg: cfg, log: log, fsm: f, local: local, deletions: m.deletions, ready: ready}
	m.announcer = &announcer{cfg: cfg, log: log, fsm: f, local: local, deletions: m.deletions, doubts: m.doubts, lease: lease,
		proposer: m.proposer, visibility: m.visibility, wake: make(chan struct{}, 1)}
	m.definitionStore = &definitionStore{cfg: cfg, log: log, local: local, announcer: m.announcer, commits: m.readBarrier.commits,
		deletions: m.deletions, doubts: m.doubts, lease: lease, proposer: m.proposer, visibility: m.visibility}
	m.userStore = &userStore{fsm: f, local: local, proposer: m.proposer}
	m.workers = &WorkerStore{fsm: f, local: local, lease: lease, proposer: m.proposer, housekeeping: housekeeping}
	m.mqtt = &MQTTStore{fsm: f, node: node, lease: lease, mqttPipeline: &mqttPipeline{
		cfg: cfg, local: local, proposer: m.proposer, visibility: m.visibility, process: f.self,
		wake: make(chan struct{}, 1), applied: make(chan appliedMQTT, maxAwaitingVisibility),
	}}

	m.bootstrapper = &bootstrapper{cfg: cfg, log: log, bootstrap: bootstrap, formed: make(chan struct{})}
	m.membership = &membership{cfg: cfg, log: log, fsm: f, local: local, node: node, bootstrap: bootstrap, doubts: m.doubts, lease: lease,
		proposer: m.proposer, housekeeping: housekeeping, ready: ready}
	m.groupAdmin = &groupAdmin{cfg: cfg, fsm: f, local: local, proposer: m.proposer}
	m.groupRecovery = &groupRecovery{cfg: cfg, local: local, proposer: m.proposer}
	m.nodeRemover = &nodeRemover{cfg: cfg, fsm: f, local: local, node: node, admin: m.groupAdmin, membership: m.membership,
		proposer: m.proposer, reads: m.readBarrier, recovery: m.groupRecovery}
	m.housekeeper = &housekeeper{cfg: cfg, log: log, fsm: f, local: local, node: node, bootstrap: bootstrap, definitions: m.definitionStore,
		grants: m.grants, membership: m.membership, mqtt: m.mqtt, proposer: m.proposer, recovery: m.groupRecovery, remover: m.nodeRemover,
		workerStore: m.workers, housekeeping: housekeeping}
}

// Run joins or forms a cluster, joins the meta group and serves until ctx is canceled. If Run returns an error, the process must stop.
// After a disk stall, Run may leave blocked goroutines behind.
func (m *Meta) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	ended := make(chan error, 1)
	go func() { ended <- m.run(ctx) }()
	guarded := make(chan error, 1)
	go func() { guarded <- m.stallDetector.run(ctx) }()
	select {
	case err := <-ended:
		cancel(nil)
		<-guarded
		return err
	case err := <-guarded:
		cancel(err)
		if err == nil {
			return <-ended
		}
		return err // do not wait for the blocked goroutines
	}
}

func (m *Meta) run(ctx context.Context) error {
	if err := m.bootstrapper.bind(ctx); err != nil {
		if ctx.Err() != nil {
			return nil
		}
		return err
	}
	close(m.bootstrapper.formed)
	if err := m.membership.awaitDemotion(ctx); err != nil || ctx.Err() != nil {
		return err
	}
	r, err := m.raftNode.openRaft()
	if err != nil {
		return err
	}
	m.raftNode.raft.Store(r)
	if err := firstelection.Start(r); err != nil {
		m.cfg.Logger.Warn("cannot start the first election early", "error", err)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var parts sync.WaitGroup
	parts.Go(func() { m.proposer.proposals.run(ctx, m.proposer.send) })
	parts.Go(func() { m.proposer.appender.run(ctx, r) })
	parts.Go(func() { m.notifier.run(ctx, r, m.cfg.Transport) })
	parts.Go(func() { m.visibility.run(ctx) })
	parts.Go(func() { m.readBarrier.barriers.run(ctx, m.readBarrier.catchUp) })
	parts.Go(func() { m.readBarrier.lease.run(ctx, m.readBarrier.barriers.await, m.cfg.Logger) })
	parts.Go(func() { m.readBarrier.commits.run(ctx, m.proposer.commitDeletions) })
	parts.Go(func() { m.announcer.run(ctx) })
	parts.Go(func() { m.definitionStore.commitDueDeletions(ctx) })
	parts.Go(func() { m.doubts.resolveDoubt(ctx) })
	parts.Go(func() { m.mqtt.run(ctx) })
	parts.Go(func() { m.grants.watchElections(ctx, r) })
	parts.Go(func() { m.raftNode.snapshots(ctx, r) })
	parts.Go(func() { m.housekeeper.lead(ctx, r) })
	parts.Go(func() {
		if err := m.membership.register(ctx); err != nil {
			cancel(err)
		}
	})
	select {
	case <-ctx.Done():
	case err := <-m.raftNode.refused:
		cancel(err)
	}
	err = context.Cause(ctx)
	cancel(nil)
	m.raftNode.calls.end()
	shutdown := r.Shutdown().Error()
	parts.Wait()
	switch {
	case err != nil && err != context.Canceled:
		return err
	case shutdown != nil:
		return fmt.Errorf("stop the meta group: %w", shutdown)
	}
	return nil
}

// ClusterID returns the ID of the node's cluster, or "" if it has none yet.
func (bs *bootstrapper) ClusterID() string { return bs.bootstrap.clusterID() }

// Formed returns a channel that is closed once the node belongs to a cluster.
func (bs *bootstrapper) Formed() <-chan struct{} { return bs.formed }

// Ready returns a channel that is closed once the node has registered and has applied the log up to its registration.
func (m *membership) Ready() <-chan struct{} { return m.ready }

// localState reads this node's copy of the replicated state. The copy may be stale; see readBarrier.
type localState struct {
	fsm *fsm
}

// View calls read with the locally applied definitions. The callback must not retain the Topology or call back into Meta.
func (ls *localState) View(read func(*topology.Topology)) {
	ls.fsm.view(func(s *state) { read(s.topology) })
}

// Watch calls w with the whole state and then with every change, in log order and one call at a time. After a snapshot
// is restored, w gets a Reset followed by the whole state. w must not block or call Watch.
func (ls *localState) Watch(w func([]topology.Change)) { ls.fsm.watch(w) }

// WatchGroups calls w with the current groups, and again after every change to a group or node. w must not block or call WatchGroups.
func (ls *localState) WatchGroups(w func([]GroupInfo)) {
	ls.fsm.order.Lock()
	defer ls.fsm.order.Unlock()
	w(ls.fsm.groupList())
	ls.fsm.groups = append(ls.fsm.groups, w)
}

// Groups lists the queue groups by id.
func (ls *localState) Groups() []GroupInfo { return ls.fsm.groupList() }

// Group finds a queue group.
func (ls *localState) Group(id uint64) (g GroupInfo, ok bool) {
	ls.fsm.view(func(s *state) { g, ok = s.groups[id] })
	return g, ok
}

// existing returns the record of a queue group, or ErrNotFound if there is no such group.
func (ls *localState) existing(id uint64) (GroupInfo, error) {
	g, ok := ls.Group(id)
	if !ok {
		return g, fmt.Errorf("queue group %d: %w", id, ErrNotFound)
	}
	return g, nil
}

// Nodes lists the registered nodes by ServerID.
func (ls *localState) Nodes() (nodes []Node) {
	ls.fsm.view(func(s *state) { nodes = s.sortedNodes() })
	return nodes
}

// Leader returns the ServerID of the meta leader, or "" if this node knows of no leader.
func (rn *raftNode) Leader() string {
	r := rn.raft.Load()
	if r == nil {
		return ""
	}
	if t, ok := rn.cfg.Transport.(interface{ Leader() string }); ok {
		return t.Leader() // ask the transport, because Raft's view of the leader goes stale during a disk stall
	}
	_, id := r.LeaderWithID()
	return string(id)
}

// Status describes the meta group for operators.
type Status struct {
	ClusterID string
	Level     uint64 // cluster level
	State     string // follower, candidate or leader; "" while the node has no cluster
	Leader    string
	Term      uint64
	Last      uint64 // last log index
	Committed uint64
	Applied   uint64
	Voters    []string
	NonVoters []string
	Lost      bool // whether the node has lost its meta group store and is waiting to be demoted

	LeaseFailing bool // whether the node needs the metadata lease but cannot renew it
}

// Status returns this node's view of the group.
func (m *membership) Status() Status {
	s := Status{ClusterID: m.bootstrap.clusterID(), Level: m.local.Level(), Leader: m.node.Leader(),
		Applied: m.fsm.progress.now(), Lost: m.bootstrap.lost(), LeaseFailing: m.lease.failing.Load()}
	r := m.node.raft.Load()
	if r == nil {
		return s
	}
	s.State, s.Term, s.Last, s.Committed = r.State().String(), r.CurrentTerm(), r.LastIndex(), r.CommitIndex()
	conf := r.GetConfiguration()
	if conf.Error() != nil {
		return s
	}
	for _, srv := range conf.Configuration().Servers {
		if srv.Suffrage == raft.Voter {
			s.Voters = append(s.Voters, string(srv.ID))
		} else {
			s.NonVoters = append(s.NonVoters, string(srv.ID))
		}
	}
	slices.Sort(s.Voters)
	slices.Sort(s.NonVoters)
	return s
}
