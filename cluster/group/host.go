package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamarchive"
	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/peer"
	"github.com/warrenmq/warren/internal/defaults"
)

// Entries is a group's part of the shared log. See log.Group for the meaning of its methods.
type Entries interface {
	raft.LogStore
	// Payload returns an entry's immutable data, even after Raft has truncated the entry. On a cache miss, fromDisk is true.
	Payload(index uint64) (payload []byte, fromDisk bool, err error)
	// Body is like Payload, but also returns the term. It returns raft.ErrLogNotFound for a compacted entry.
	Body(index uint64) (term uint64, payload []byte, err error)
	// Has reports whether Body would find the entry, without reading it.
	Has(index uint64) bool
	// Adopt stores an entry's message bodies that arrived with a snapshot. They are durable after SyncAdopted.
	Adopt(index, term uint64, payload []byte) error
	SyncAdopted() error
	// Adopted reports whether the log holds message bodies that arrived with a snapshot.
	Adopted() bool
	// SetLive tells compaction where to ask which of the entries that Raft has truncated are still needed.
	SetLive(log.Live)
	// Hold keeps entries readable for a backup.
	Hold() *log.Hold
}

// Transport carries a group's Raft traffic. Its addresses are ServerIDs.
type Transport interface {
	raft.Transport
	// Attach connects the transport to its Raft instance. It is called right after raft.NewRaft.
	Attach(*raft.Raft, raft.LogStore)
	// SendEarly sends entries to the followers before the leader has synced them, so that the syncs overlap. It does not block.
	SendEarly(entries []*raft.Log)
	// Lease returns the time until which no other node can become leader, or zero if there is no lease.
	Lease() time.Time
	// Yield sets whether this node refuses leadership transfers.
	Yield(bool)
	// LastIndex returns the log index from a follower's latest response, and the send time of the corresponding request.
	LastIndex(serverID string) (index uint64, at time.Time)
	// Carry sets the handler for snapshot payloads. OnExpel sets the function that removes a replica from the group. Both methods are
	// called before raft.NewRaft.
	Carry(peer.Bodies)
	// Live sets the replica's recovery epoch. It is called before raft.NewRaft. Raft messages from other epochs are rejected.
	Live(epoch uint64)
	OnExpel(func(serverID string) error)
	// Leader returns the group's leader, or "". The result stays current even while Raft is blocked on the disk.
	Leader() string
	// OnStepDown sets a function that is called when the transport gives up leadership during a disk stall.
	OnStepDown(func(term uint64))
}

// Config configures a Host. Fields without a default are required.
type Config struct {
	Self      string // ServerID
	Entries   func(group uint64) (Entries, error)
	Stable    func(group uint64) (raft.StableStore, error)
	Snapshots func(group uint64) (raft.SnapshotStore, error)
	Transport func(group uint64) Transport
	// Lead runs while this node leads a group. It is called once all entries from earlier terms are applied, and must return soon after ctx
	// ends.
	Lead func(ctx context.Context, g *Group, term uint64)
	// Resign, if set, is called before a leadership transfer. Entries logged before Resign returns reach the next leader. The
	// returned function is called if this node remains the leader.
	Resign func(ctx context.Context, group uint64) (stay func())
	// Presettling, if set, is called after Resign. It reports whether a transfer could still lose messages. A transfer that can wait is then
	// skipped.
	Presettling func(group uint64) bool
	// Life returns a group's current recovery epoch, and Queues returns the queues defined in the group. If these callbacks
	// are nil, every group stays in epoch 0.
	Life   func(group uint64) RecoveryEpoch
	Queues func(group uint64) []queue.ID
	// Applied is called with the queues that an entry changed. It must not block.
	Applied func(group uint64, touched []queue.ID)
	// Replicas lists the possible leaders of a group. Expel asks one of them to remove the local replica from the group. If these callbacks
	// are nil, a corrupt replica stays closed.
	Replicas func(group uint64) []string
	Expel    func(ctx context.Context, serverID string, group uint64) error
	// Conn returns a connection to another node's Host service. If Conn is nil, corrupt records are not repaired, and a
	// corrupt replica cannot be a recovery source.
	Conn func(serverID string) (*grpc.ClientConn, error)
	// Wipe deletes a group's log and snapshots, but keeps the Raft hard state (term and vote).
	Wipe func(group uint64) error
	// Forgot reports whether this node may have lost both a group's Raft hard state and part of the log. If so, a missing term does not
	// prove that the group is new on this node.
	Forgot func(group uint64) bool
	// Preferred returns a group's preferred leader, or "" if unknown.
	Preferred func(group uint64) string
	// Yields reports whether a node is known to be ineligible for leadership. Nil means that all nodes are eligible.
	Yields func(serverID string) bool
	// Slow reports whether a local or remote node is much slower than its peers. Flapping reports whether a peer has failed repeatedly.
	// Slow and flapping nodes are the last choice for a leadership transfer. A nil function counts as always false.
	Slow, Flapping func(serverID string) bool

	// LowDisk reports whether this node has a disk alarm. The replicas then free all the space that they can. It must not block, and
	// must be true while the log is full. Nil means never.
	LowDisk func() bool

	Streams          StreamConfig
	SnapshotLimits   SnapshotLimits
	HeartbeatTimeout time.Duration // default 1 s; failover from a silent leader takes up to two timeouts plus an election
	Logger           *slog.Logger  // default slog.Default()

	SegmentRepair SegmentRepairConfig
	// LogLossWait is how long the leader waits before it gives up the messages of a log entry that is corrupt on every replica. The default
	// is 1 minute. If it is negative, only an operator gives them up.
	LogLossWait time.Duration

	Clock leader.TimeSource // nil: the system clock
}

// Validate checks that the required fields are set.
func (c *Config) Validate() error {
	switch {
	case c.Self == "":
		return errors.New("group: Config.Self is required")
	case c.Entries == nil || c.Stable == nil || c.Snapshots == nil || c.Transport == nil:
		return errors.New("group: Config.Entries, Stable, Snapshots and Transport are required")
	case c.Lead == nil || c.Applied == nil:
		return errors.New("group: Config.Lead and Config.Applied are required")
	}
	return nil
}

// keyTerm is hashicorp/raft's stable store key for the current term. errNotFound is the error text that the library expects for a missing
// key.
var keyTerm = []byte("CurrentTerm")

const errNotFound = "not found"

// Host holds the queue groups that have a replica on this node.
type Host struct {
	cfg      Config
	logger   *slog.Logger
	archives *streamarchive.Node // the stream segment files of all groups

	mu         sync.Mutex
	groups     map[uint64]*Group
	opening    map[uint64]*Group        // groups being opened or reopened; the value is nil until the replica exists
	opened     sync.Cond                // signaled when a group is removed from Host.opening; uses mu
	discarding map[uint64]*discardState // replicas that are being discarded
	gone       map[uint64]bool          // groups that have no data on this node
	tooNew     map[uint64]error         // replicas whose data requires a newer version
	awaitsCopy map[uint64]error         // replicas that cannot open until a peer supplies an intact copy of an entry, or a read succeeds
	salvaged   map[uint64]bool          // corrupt replicas that were reopened as the source of a forced recovery and have not led yet
	ctx        context.Context          // Run's context; nil before Run
	running    sync.WaitGroup
	moving     sync.Mutex // serializes leadership transfers

	ineligible bool // whether this node refuses leadership; set by SetIneligible, guarded by mu

	failed  chan error // the error that stops Run
	failing atomic.Bool
	rebuilt atomic.Uint64 // number of replicas reopened for resynchronization
	answers log.Times     // time from a proposal to its result
	applied log.Times     // time to apply a batch of committed entries, for all local replicas
}

// NewHost makes a host without groups.
func NewHost(cfg Config) (*Host, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg.HeartbeatTimeout = cmp.Or(cfg.HeartbeatTimeout, time.Second)
	defaults.Set(&cfg.Logger, slog.Default())
	defaults.Set(&cfg.Resign, func(context.Context, uint64) func() { return func() {} })
	defaults.Set(&cfg.Preferred, func(uint64) string { return "" })
	defaults.Set(&cfg.Yields, func(string) bool { return false })
	defaults.Set(&cfg.Slow, func(string) bool { return false })
	defaults.Set(&cfg.LowDisk, func() bool { return false })
	defaults.Set(&cfg.Flapping, func(string) bool { return false })
	if cfg.Replicas == nil || cfg.Expel == nil {
		cfg.Replicas = func(uint64) []string { return nil }
	}
	if cfg.Life == nil || cfg.Queues == nil {
		cfg.Life = func(uint64) RecoveryEpoch { return RecoveryEpoch{} }
		cfg.Queues = func(uint64) []queue.ID { return nil }
	}
	defaults.Set(&cfg.Wipe, func(uint64) error { return errCannotWipe })
	cfg.SnapshotLimits = cfg.SnapshotLimits.withDefaults()
	h := &Host{
		cfg: cfg, logger: cfg.Logger,
		groups: make(map[uint64]*Group), opening: make(map[uint64]*Group),
		discarding: make(map[uint64]*discardState), gone: make(map[uint64]bool), tooNew: make(map[uint64]error),
		awaitsCopy: make(map[uint64]error), salvaged: make(map[uint64]bool),
		failed: make(chan error, 1),
	}
	h.opened.L = &h.mu
	if err := h.openArchives(); err != nil {
		return nil, err
	}
	return h, nil
}

// Run serves the groups until ctx ends or a disk fails. It then transfers their leadership and stops them.
func (h *Host) Run(ctx context.Context) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	h.mu.Lock()
	h.ctx = ctx
	for _, g := range h.groups {
		h.startGroup(g)
	}
	for id, l := range h.discarding {
		h.runDiscard(id, l)
	}
	h.running.Go(func() { h.reclaimSpace(ctx) })
	h.running.Go(func() { h.archives.Run(ctx) })
	h.mu.Unlock()
	var failure error
	select {
	case <-ctx.Done():
	case failure = <-h.failed:
		stop()
	}
	h.mu.Lock()
	groups := h.list()
	h.mu.Unlock()
	var stopping sync.WaitGroup
	errs := make([]error, len(groups))
	for i, g := range groups {
		stopping.Go(func() { errs[i] = g.stop() })
	}
	stopped := make(chan error, 1)
	go func() {
		stopping.Wait()
		h.running.Wait()
		h.archives.Objects.Close()
		if h.archives.Files != nil {
			h.archives.Files.Close()
		}
		stopped <- errors.Join(errs...)
	}()
	if failure == nil {
		return <-stopped
	}
	select {
	case err := <-stopped:
		return errors.Join(failure, err)
	case <-time.After(failureStopTimeout):
		return failure
	}
}

// list returns the groups sorted by ID. The caller holds mu.
func (h *Host) list() []*Group {
	groups := slices.AppendSeq(make([]*Group, 0, len(h.groups)), maps.Values(h.groups))
	slices.SortFunc(groups, func(a, b *Group) int { return cmp.Compare(a.id, b.id) })
	return groups
}

// stopping reports whether Run's context is canceled. The caller holds mu.
func (h *Host) stopping() bool { return h.ctx != nil && h.ctx.Err() != nil }

// Groups returns the groups that are open on this node, sorted by ID.
func (h *Host) Groups() []*Group {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.list()
}

// Group finds a group that is open here.
func (h *Host) Group(id uint64) (*Group, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	g, ok := h.groups[id]
	return g, ok
}

// IsOpening reports whether the local replica of a group is waiting to be opened or reopened, as opposed to being lost.
func (h *Host) IsOpening(id uint64) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.groups[id] == nil && h.discarding[id] == nil && h.tooNew[id] == nil && h.awaitsCopy[id] == nil
}

// Leader returns a group's leader according to the local replica. The "hosted" result is false if the local replica is missing or belongs
// to an earlier recovery epoch.
func (h *Host) Leader(id uint64) (serverID string, hosted bool) {
	g, ok := h.Group(id)
	if !ok || !g.Lives() {
		return "", false
	}
	return g.Leader(), true
}

// Ensure opens the local replica of a group, unless the replica is already open. If this node is an initial member, a new replica
// bootstraps the group. Otherwise a new replica waits to be added by the leader. A corrupt replica is discarded and resynchronized. A
// replica from an earlier recovery epoch is reopened in the current epoch.
func (h *Host) Ensure(id uint64, initial []string) error {
	if g, open := h.Group(id); open && !g.Lives() {
		h.reopen(g, "the queue group was force-recovered")
		return nil
	}
	h.mu.Lock()
	if l := h.discarding[id]; l != nil {
		l.reopen = true
	}
	if h.groups[id] != nil || h.isOpening(id) || h.discarding[id] != nil || h.stopping() {
		defer h.mu.Unlock()
		return nil
	}
	if err := h.tooNew[id]; err != nil {
		defer h.mu.Unlock()
		return err
	}
	delete(h.gone, id)
	h.opening[id] = nil
	h.running.Add(1) // make Run wait for this call, so that the stores stay open while Raft uses them
	defer h.running.Done()
	h.mu.Unlock()
	g, err := h.open(id, initial) // reads the disk
	err = h.excuseReadError(id, err)
	h.mu.Lock()
	delete(h.awaitsCopy, id)
	if errors.Is(err, errAwaitsCopy) || errors.Is(err, errAwaitsRead) {
		h.awaitsCopy[id] = err
	}
	if err == nil && h.discarding[id] != nil { // corruption was found during the open; the replica will be discarded and reopened
		h.mu.Unlock()
		err := g.stop()
		h.mu.Lock()
		defer h.mu.Unlock()
		h.endOpening(id) // unblocks the discard, which cannot wipe the data while the replica is being opened
		return err
	}
	h.endOpening(id)
	if errors.Is(err, errCorruptReplica) || errors.Is(err, errStaleEpoch) {
		h.mu.Unlock()
		return h.Rebuild(id, err)
	}
	if err != nil {
		h.mu.Unlock()
		return fmt.Errorf("open group %d: %w", id, err)
	}
	if h.stopping() {
		h.mu.Unlock()
		return errors.Join(h.ctx.Err(), g.stop())
	}
	if err := h.tooNew[id]; err != nil { // the replica found data from a newer version while opening
		h.mu.Unlock()
		return errors.Join(err, g.stop())
	}
	defer h.mu.Unlock()
	h.groups[id] = g
	g.transport.Yield(h.ineligible)
	if h.ctx != nil {
		h.startGroup(g)
	}
	return nil
}

// endOpening marks the end of an attempt to open a group, successful or not. The caller holds mu.
func (h *Host) endOpening(id uint64) {
	delete(h.opening, id)
	h.opened.Broadcast()
}

// isOpening reports whether the group is being opened. The caller holds mu.
func (h *Host) isOpening(id uint64) bool {
	_, opening := h.opening[id]
	return opening
}

// close stops a replica whose log or snapshot needs a newer release. The data stays unchanged for use after the upgrade.
func (h *Host) close(id uint64, cause error) {
	h.mu.Lock()
	h.tooNew[id] = cause
	h.mu.Unlock()
	h.logger.Error("stopping queue group replica because its data requires a newer version of Warren; upgrade this node", "group", id, "error", cause)
	if err := h.Retire(id); err != nil {
		h.logger.Error("replica did not stop cleanly", "group", id, "error", err)
	}
}

// startGroup starts g's goroutine, which runs until g is stopped or retired. The goroutine outlives the host's context, so that during
// shutdown g keeps serving as leader until it has transferred leadership. The caller holds mu.
func (h *Host) startGroup(g *Group) {
	ctx, retire := context.WithCancel(context.WithoutCancel(h.ctx))
	g.retire = retire
	h.running.Go(func() {
		defer retire()
		g.run(ctx)
	})
}

// Retire stops this node's replica of a group.
func (h *Host) Retire(id uint64) error {
	h.mu.Lock()
	g := h.groups[id]
	if g == nil || h.stopping() { // a stopping host stops all its groups itself
		h.mu.Unlock()
		return nil
	}
	delete(h.groups, id)
	if g.retire == nil { // neither the host nor the group is running yet
		h.mu.Unlock()
		return g.stop()
	}
	g.retire()
	h.mu.Unlock()
	return g.stop()
}

func (h *Host) open(id uint64, initial []string) (*Group, error) {
	stable, err := h.cfg.Stable(id)
	if err != nil {
		return nil, err
	}
	step, err := storedNumber(stable, keyDiscardStep)
	switch {
	case err != nil:
		return nil, err
	case step == stepMarked || step == stepRemoved:
		return nil, fmt.Errorf("%w: its data is marked for deletion", errCorruptReplica)
	case step == stepWiped:
		initial = nil
	}
	epoch, begins, err := h.admit(id, stable)
	if err != nil {
		return nil, err
	}
	if epoch.Number > 0 {
		initial = nil
	}
	entries, err := h.entries(id)
	if err != nil {
		return nil, err
	}
	if err := h.clearUnusedGroup(id, entries, stable); err != nil {
		return nil, err
	}
	snapshots, err := h.cfg.Snapshots(id)
	if err != nil {
		return nil, err
	}
	g := &Group{
		id: id, host: h, epoch: epoch.Number, epochStamp: epoch.Stamp, entries: entries, stable: stable, transport: adaptTransport(h.cfg.Transport(id)),
		logger:           h.logger.With("group", id),
		changes:          make(chan bool, 16),
		proposals:        make(chan *proposal, maxProposals),
		closed:           make(chan struct{}),
		transferRequests: make(chan string, 1),
		settling:         make(chan struct{}, 1),
		replaced:         make(chan struct{}, 1),
	}
	g.space.init(g)
	g.pauses.group = g
	h.mu.Lock()
	h.opening[id] = g // from now on, corruption reports apply to this replica
	ctx := cmp.Or(h.ctx, context.Background())
	h.mu.Unlock()
	g.growth = newGrowth(h.cfg.SnapshotLimits, g.trail)
	g.fsm = newFSM(id, entries, g.growth, &h.applied, h.cfg.Applied, func(err error) { go h.reportCorrupt(g, err) }, func(err error) { go h.close(id, err) })
	g.repairer = newRepairer(g)
	g.archive = h.archives.NewArchive(archivedGroup{g}, streamarchive.Replica{
		ID: id, Epoch: g.epoch, Entries: entries, Events: &g.fsm.streams, Closed: g.closed, Logger: g.logger,
		Repairs: g.repairer != nil, GiveUpEntries: g.giveUpEntries,
	})
	if g.repairer != nil {
		if err := g.repairer.prepareReplay(ctx, snapshots, begins); err != nil {
			return nil, err
		}
	}
	if err := g.prepare(snapshots, initial); err != nil {
		return nil, err
	}
	if begins {
		err = g.beginEpoch(epoch, snapshots)
	} else if h.isOnlyReplica(id) {
		err = g.skipTerms()
	}
	if err != nil {
		return nil, err
	}
	g.transport.Live(epoch.Number)
	g.transport.SetRecoveryStamp(epoch.Stamp)
	g.transport.Carry(&snapshotPayload{group: g, storing: make(chan struct{}, 1)})
	g.transport.OnExpel(g.removeReplica)
	g.transport.OnStepDown(g.stepDown)
	snapshotFailed := func(err error) {
		g.space.snapshotFailed(err)
		h.fail(id, err)
	}
	if err := g.start(h.raftConfig(g), watchedSnapshots{snapshots, snapshotFailed}, step == stepWiped); err != nil {
		g.closeTransport()
		return nil, err
	}
	g.elections.observe(g.raft)
	g.entries.SetLive(&g.space.follower)
	return g, nil
}

// clearUnusedGroup clears the corruption mark of a group that is new on this node. Such a group has no stored term and never had entries
// here, so it cannot have lost any. It can still be marked, because the log marks all groups, even future ones, when it cannot trace
// corruption to one group. If those marks stayed on a majority of nodes, no new group could start.
func (h *Host) clearUnusedGroup(id uint64, entries Entries, stable raft.StableStore) error {
	if _, err := entries.LastIndex(); !errors.Is(err, log.ErrCorrupt) || (h.cfg.Forgot != nil && h.cfg.Forgot(id)) {
		return nil // not marked corrupt, or not provably new; other LastIndex errors surface when the log is used
	}
	if term, err := storedNumber(stable, keyTerm); err != nil || term > 0 {
		return err
	}
	return h.cfg.Wipe(id)
}
