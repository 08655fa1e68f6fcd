package meta

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/internal/firstelection"
	pb "github.com/warrenmq/warren/proto"
)

// Meta is this node's member of the meta group.
type Meta struct {
	cfg          Config
	log          *slog.Logger
	bootstrap    *bootstrapState
	stalls       *stallDetector
	fsm          *fsm
	proposals    *proposals
	appender     *appender
	notifier     *notifier
	visibility   *visibility
	barriers     *barriers
	commits      *barriers // barriers that commit the announced deletions
	lease        *Lease
	deletions    *deletions
	announcer    *announcer
	doubt        atomic.Pointer[topology.Doubt]
	mqtt         *MQTTStore
	workers      WorkerStore
	grants       grants
	calls        calls
	began        time.Time     // when the node began to look for a cluster
	wake         chan struct{} // signals that housekeeping should run now
	formed       chan struct{} // closed when the node belongs to a cluster
	ready        chan struct{} // closed when the node is registered and up to date
	raft         atomic.Pointer[raft.Raft]
	refused      chan error    // receives an error if this Warren version cannot continue; the error stops Run
	transferTerm atomic.Uint64 // the last term in which this node attempted a leadership transfer
}

// New creates this node's member of the meta group. Call Run to start it.
func New(cfg Config) (*Meta, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults()
	m := &Meta{
		cfg:        cfg,
		log:        cfg.Logger,
		stalls:     newStallDetector(cfg.StallTimeout),
		proposals:  newProposals(cfg.Self.ID, cfg.Self.Epoch),
		notifier:   newNotifier(cfg.Self.ID),
		visibility: newVisibility(cfg.Conns, cfg.VisibleTimeout),
		barriers:   newBarriers(),
		commits:    newBarriers(),
		wake:       make(chan struct{}, 1),
		formed:     make(chan struct{}),
		ready:      make(chan struct{}),
		refused:    make(chan error, 1),
	}
	m.lease = newLease(m.awaitDefinitionsVisible)
	m.appender = newAppender(cfg.Self.ID, &m.calls)
	m.mqtt = newMQTTStore(m)
	m.workers.m = m
	m.fsm = &fsm{
		state: newState(), committed: m.committed, finish: m.proposals.finish, restored: m.proposals.restored,
		reached: m.reached, refused: m.refuse, self: m.mqtt.process,
		events: &eventSource{to: cfg.Events, proposals: m.proposals},
	}
	m.deletions = newDeletions(process{cfg.Self.ID, cfg.Self.Epoch}, m.fsm)
	m.announcer = &announcer{m: m, wake: make(chan struct{}, 1)}
	m.fsm.deletions, m.fsm.events.deletions = m.deletions, m.deletions
	m.fsm.state.topology.SetAnnouncedDeletions(m.deletions.has)
	m.fsm.state.known = cfg.Self.Level
	m.cfg.Stores.Stable = monitoredStable{cfg.Stores.Stable, m.stalls}
	var err error
	if m.cfg.Stores.Log, err = raft.NewLogCache(cachedEntries, monitoredLog{cfg.Stores.Log, m.stalls}); err != nil {
		return nil, fmt.Errorf("create the cache of the meta group's log: %w", err)
	}
	if m.bootstrap, err = openBootstrapState(m.cfg.Stores.Stable, cfg.Self.Epoch, cfg.Self.Level); err != nil {
		return nil, err
	}
	return m, nil
}

// Run joins or forms a cluster, joins the meta group and serves until ctx is canceled. If Run returns an error, the process must stop.
// After a disk stall, Run may leave blocked goroutines behind.
func (m *Meta) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	ended := make(chan error, 1)
	go func() { ended <- m.run(ctx) }()
	guarded := make(chan error, 1)
	go func() { guarded <- m.stalls.run(ctx) }()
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
	if err := m.bind(ctx); err != nil {
		if ctx.Err() != nil {
			return nil
		}
		return err
	}
	close(m.formed)
	if err := m.awaitDemotion(ctx); err != nil || ctx.Err() != nil {
		return err
	}
	r, err := m.openRaft()
	if err != nil {
		return err
	}
	m.raft.Store(r)
	if err := firstelection.Start(r); err != nil {
		m.log.Warn("cannot start the first election early", "error", err)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var parts sync.WaitGroup
	parts.Go(func() { m.proposals.run(ctx, m.send) })
	parts.Go(func() { m.appender.run(ctx, r) })
	parts.Go(func() { m.notifier.run(ctx, r, m.cfg.Transport) })
	parts.Go(func() { m.visibility.run(ctx) })
	parts.Go(func() { m.barriers.run(ctx, m.catchUp) })
	parts.Go(func() { m.lease.run(ctx, m.barriers.await, m.log) })
	parts.Go(func() { m.commits.run(ctx, m.commitDeletions) })
	parts.Go(func() { m.announcer.run(ctx) })
	parts.Go(func() { m.commitDueDeletions(ctx) })
	parts.Go(func() { m.resolveDoubt(ctx) })
	parts.Go(func() { m.mqtt.run(ctx) })
	parts.Go(func() { m.watchElections(ctx, r) })
	parts.Go(func() { m.snapshots(ctx, r) })
	parts.Go(func() { m.lead(ctx, r) })
	parts.Go(func() {
		if err := m.register(ctx); err != nil {
			cancel(err)
		}
	})
	select {
	case <-ctx.Done():
	case err := <-m.refused:
		cancel(err)
	}
	err = context.Cause(ctx)
	cancel(nil)
	m.calls.end()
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

// committed runs before each committed entry is applied. If this node appended the entry, it tells the followers of the commit.
func (m *Meta) committed(e *pb.MetaEntry, index, term uint64) {
	if e.GetProposer() == m.cfg.Self.ID {
		m.notifier.committed(index, term)
	}
}

// ClusterID returns the ID of the node's cluster, or "" if it has none yet.
func (m *Meta) ClusterID() string { return m.bootstrap.clusterID() }

// Formed returns a channel that is closed once the node belongs to a cluster.
func (m *Meta) Formed() <-chan struct{} { return m.formed }

// Ready returns a channel that is closed once the node has registered and has applied the log up to its registration.
func (m *Meta) Ready() <-chan struct{} { return m.ready }

// View calls read with the locally applied definitions. The callback must not retain the Topology or call back into Meta.
func (m *Meta) View(read func(*topology.Topology)) {
	m.fsm.view(func(s *state) { read(s.topology) })
}

// Watch calls w with the whole state and then with every change, in log order and one call at a time. After a snapshot
// is restored, w gets a Reset followed by the whole state. w must not block or call Watch.
func (m *Meta) Watch(w func([]topology.Change)) { m.fsm.watch(w) }

// WatchGroups calls w with the current groups, and again after every change to a group or node. w must not block or call WatchGroups.
func (m *Meta) WatchGroups(w func([]GroupInfo)) { m.fsm.watchGroups(w) }

// Groups lists the queue groups by id.
func (m *Meta) Groups() []GroupInfo { return m.fsm.groupList() }

// Group finds a queue group.
func (m *Meta) Group(id uint64) (g GroupInfo, ok bool) {
	m.fsm.view(func(s *state) {
		g, ok = s.groups[id]
	})
	return g, ok
}

// existing returns the record of a queue group, or ErrNotFound if there is no such group.
func (m *Meta) existing(id uint64) (GroupInfo, error) {
	g, ok := m.Group(id)
	if !ok {
		return g, fmt.Errorf("queue group %d: %w", id, ErrNotFound)
	}
	return g, nil
}

// Nodes lists the registered nodes by ServerID.
func (m *Meta) Nodes() (nodes []Node) {
	m.fsm.view(func(s *state) { nodes = s.sortedNodes() })
	return nodes
}

// Leader returns the ServerID of the meta leader, or "" if this node knows of no leader.
func (m *Meta) Leader() string {
	r := m.raft.Load()
	if r == nil {
		return ""
	}
	if t, ok := m.cfg.Transport.(interface{ Leader() string }); ok {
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
func (m *Meta) Status() Status {
	s := Status{ClusterID: m.ClusterID(), Level: m.Level(), Leader: m.Leader(), Applied: m.fsm.progress.now(), Lost: m.bootstrap.lost()}
	s.LeaseFailing = m.lease.failing.Load()
	r := m.raft.Load()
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
