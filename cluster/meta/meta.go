package meta

import (
	"context"
	"fmt"
	"sync"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/cluster/internal/firstelection"
	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/meta/internal/diskmonitor"
	"github.com/warrenmq/warren/cluster/meta/internal/notice"
	"github.com/warrenmq/warren/cluster/meta/internal/transport"
	pb "github.com/warrenmq/warren/proto"
)

// Meta is this node's member of the meta group. It constructs, starts and stops its parts, and promotes their exported methods.
type Meta struct {
	*localState
	*raftNode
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
	*diskWrites

	cfg       *Config // shared by all parts; read-only after New
	fsm       *fsm
	notifier  *notice.Notifier
	grants    *grants
	proposer  *proposer
	announcer *announcer
	mqtt      *MQTTStore
	workers   *WorkerStore
	pair      *PairStore
	mirror    *MirrorStore
}

// New creates this node's member of the meta group. Call Run to start it.
func New(cfg Config) (*Meta, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults()
	m := &Meta{cfg: &cfg, diskWrites: &diskWrites{diskmonitor.New(cfg.StallTimeout)}}
	cfg.Stores.Stable = m.disk.Stable(cfg.Stores.Stable)
	var err error
	if cfg.Stores.Log, err = raft.NewLogCache(cachedEntries, m.disk.Log(cfg.Stores.Log)); err != nil {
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

// diskWrites is embedded, so that its released methods stay in the method set of a Meta value.
type diskWrites struct{ disk *diskmonitor.Monitor }

// WriteProgress reports the progress of writes to the group's log, stable store and bootstrap state. See stall.Source.Progress.
func (d *diskWrites) WriteProgress() (completed uint64, pending bool) { return d.disk.WriteProgress() }

// WriteTimes returns the durations of the meta group's disk writes.
func (d *diskWrites) WriteTimes() log.Histogram { return d.disk.WriteTimes() }

// buildReplication creates the state machine, and the parts that commit commands and make reads linearizable.
func (m *Meta) buildReplication(bootstrap *bootstrapState) {
	cfg, self := m.cfg, m.cfg.Self
	proposals := newProposals(self.ID, self.Epoch)
	m.notifier = notice.New(self.ID)
	f := &fsm{
		state: newState(), committed: m.notifier.Committed, finish: proposals.finish, restored: proposals.restored,
		self: mqttstate.Process{Node: self.ID, Epoch: self.Epoch}, events: &eventSource{to: cfg.Events, proposals: proposals},
	}
	node := &raftNode{cfg: cfg, log: cfg.Logger, fsm: f, bootstrap: bootstrap, stalls: m.disk, refused: make(chan error, 1)}
	node.transport = transport.Adapt(cfg.Transport, &node.raft)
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
	m.pair = &PairStore{fsm: f, local: local, proposer: m.proposer, reads: m.readBarrier}
	m.mirror = &MirrorStore{cfg: cfg, fsm: f, bootstrap: bootstrap, proposer: m.proposer, reads: m.readBarrier}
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
	go func() { guarded <- m.disk.Run(ctx) }()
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
	parts.Go(func() { m.notifier.Run(ctx, r, m.raftNode.transport) })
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

// MQTT returns the store for the replicated MQTT state. The store is usable only while Run is running.
func (m *Meta) MQTT() *MQTTStore { return m.mqtt }

// Workers returns the store of shovels and federation links.
func (m *Meta) Workers() *WorkerStore { return m.workers }

// Pair returns the store of the cluster's role in a pair of a primary and a standby.
func (m *Meta) Pair() *PairStore { return m.pair }

// Mirror returns the store through which definitions and users are copied from a primary to its standby.
func (m *Meta) Mirror() *MirrorStore { return m.mirror }

// Register adds the meta group's services to the node's server. Nodes without a cluster may call Bootstrap too.
func (m *Meta) Register(s grpc.ServiceRegistrar) {
	pb.RegisterBootstrapServer(s, bootstrapService{m: m.membership})
	pb.RegisterMetaServer(s, metaService{fsm: m.fsm, node: m.raftNode, appender: m.proposer.appender, reads: m.readBarrier})
	pb.RegisterMetaLeasesServer(s, m.grants)
	pb.RegisterMetaProgressServer(s, progressService{applied: &m.fsm.progress})
	pb.RegisterMetaDeletionsServer(s, m.announcer)
}

type bootstrapService struct {
	pb.UnimplementedBootstrapServer
	m *membership
}

func (b bootstrapService) Status(context.Context, *pb.MetaStatusRequest) (*pb.MetaStatusResponse, error) {
	self := b.m.cfg.Self
	s := &pb.MetaStatusResponse{ServerId: self.ID, Name: self.Name, Leader: b.m.node.Leader(), Applied: b.m.fsm.progress.now()}
	b.m.bootstrap.status(s)
	return s, nil
}

func (b bootstrapService) Promise(_ context.Context, req *pb.MetaPromiseRequest) (*pb.MetaPromiseResponse, error) {
	resp, err := b.m.bootstrap.promise(req.GetCandidate(), req.GetAttempt())
	if err != nil {
		return nil, status.Error(codes.Internal, err.Error())
	}
	return resp, nil
}

func (b bootstrapService) Join(ctx context.Context, req *pb.MetaJoinRequest) (*pb.MetaJoinResponse, error) {
	n := req.GetNode()
	if n.GetId() == "" || n.GetName() == "" || n.GetEpoch() == 0 {
		return nil, status.Error(codes.InvalidArgument, "a join request must include a ServerID, a node name and an epoch")
	}
	own := b.m.bootstrap.clusterID()
	if own == "" { // this node agreed to the formation of the cluster, but has not learned its ID yet
		return nil, status.Error(codes.Unavailable, "this node does not belong to a cluster yet")
	}
	if own != req.GetClusterId() {
		b.m.log.Warn("refused a join request from a node that belongs to another cluster", "node", n.GetId(), "cluster", req.GetClusterId())
		return nil, status.Errorf(codes.FailedPrecondition, "this node belongs to cluster %q, not %q", own, req.GetClusterId())
	}
	leader := b.m.node.Leader()
	if leader != b.m.cfg.Self.ID && (req.GetHandedOn() || leader == "") {
		return nil, status.Error(codes.Unavailable, "this node is not the meta group leader")
	}
	req.HandedOn = true
	resp, err := b.m.join(ctx, req)
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	return resp, nil
}

type metaService struct {
	pb.UnimplementedMetaServer
	fsm      *fsm
	node     *raftNode
	appender *appender
	reads    *readBarrier
}

func (s metaService) Forward(ctx context.Context, req *pb.MetaForwardRequest) (*pb.MetaForwardResponse, error) {
	if _, err := s.node.leads(); err != nil {
		return &pb.MetaForwardResponse{}, nil
	}
	err := s.appender.append(ctx, req.GetBatch())
	switch {
	case err == nil:
		return &pb.MetaForwardResponse{Committed: true}, nil
	case isNotLeader(err):
		return &pb.MetaForwardResponse{}, nil
	}
	return nil, status.Error(codes.Unavailable, err.Error())
}

func (s metaService) ReadIndex(ctx context.Context, req *pb.MetaReadIndexRequest) (*pb.MetaReadIndexResponse, error) {
	index, err := s.reads.readIndex(ctx, req.GetLeaseHolder())
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	return &pb.MetaReadIndexResponse{Index: index}, nil
}

func (s metaService) Term(context.Context, *pb.MetaTermRequest) (*pb.MetaTermResponse, error) {
	r := s.node.raft.Load()
	if r == nil {
		return nil, status.Error(codes.Unavailable, "the meta group has not started on this node yet")
	}
	return &pb.MetaTermResponse{Term: r.CurrentTerm()}, nil
}

func (s metaService) AwaitApplied(ctx context.Context, req *pb.MetaAwaitAppliedRequest) (*pb.MetaAwaitAppliedResponse, error) {
	// Stop a little before the caller's deadline, so that the response arrives in time.
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline.Add(-awaitMargin))
		defer cancel()
	}
	return &pb.MetaAwaitAppliedResponse{Applied: s.fsm.progress.await(ctx, req.GetIndex())}, nil
}
