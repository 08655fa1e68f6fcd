package node

import (
	"cmp"
	"context"
	"crypto/tls"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/auth/oauth2"
	"github.com/warrenmq/warren/broker/deadletter"
	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/routing"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/transient"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/alarm"
	"github.com/warrenmq/warren/cluster/capture"
	"github.com/warrenmq/warren/cluster/edge"
	"github.com/warrenmq/warren/cluster/log/stall"
	"github.com/warrenmq/warren/cluster/membership"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cluster/peer"
	"github.com/warrenmq/warren/cluster/roster"
	"github.com/warrenmq/warren/cluster/security"
	"github.com/warrenmq/warren/cmd/datadir"
	"github.com/warrenmq/warren/cmd/node/internal/adapt"
	"github.com/warrenmq/warren/cmd/node/internal/balancing"
	"github.com/warrenmq/warren/cmd/node/internal/bucketclaim"
	"github.com/warrenmq/warren/cmd/node/internal/collect"
	"github.com/warrenmq/warren/cmd/node/internal/discovery"
	"github.com/warrenmq/warren/cmd/node/internal/diskwatch"
	"github.com/warrenmq/warren/cmd/node/internal/health"
	"github.com/warrenmq/warren/cmd/node/internal/links"
	"github.com/warrenmq/warren/cmd/node/internal/maintenance"
	"github.com/warrenmq/warren/cmd/node/internal/memory"
	"github.com/warrenmq/warren/cmd/node/internal/minority"
	"github.com/warrenmq/warren/cmd/node/internal/mqttflows"
	"github.com/warrenmq/warren/cmd/node/internal/nodestate"
	"github.com/warrenmq/warren/cmd/node/internal/outboxes"
	"github.com/warrenmq/warren/cmd/node/internal/provision"
	"github.com/warrenmq/warren/cmd/node/internal/queuemove"
	"github.com/warrenmq/warren/cmd/node/internal/quotas"
	"github.com/warrenmq/warren/cmd/node/internal/removals"
	"github.com/warrenmq/warren/cmd/node/internal/slownode"
	"github.com/warrenmq/warren/cmd/node/internal/spilling"
	"github.com/warrenmq/warren/cmd/node/internal/standby/gate"
	"github.com/warrenmq/warren/cmd/node/internal/standby/leftovers"
	"github.com/warrenmq/warren/cmd/node/internal/standby/roles"
	"github.com/warrenmq/warren/internal/certs"
	"github.com/warrenmq/warren/internal/hostaddr"
	"github.com/warrenmq/warren/internal/objectstore"
)

// metaGroup is the meta group's number among the Raft groups.
const metaGroup = 0

// lease is the length of the Raft lease: after a majority responds, the leader may assume for this long that no other leader exists. The
// value is safe because followers wait at least 1 s, Raft's heartbeat timeout, before electing another leader.
const lease = 700 * time.Millisecond

// builder creates and starts a Node. It holds the components that Node needs only during startup.
type builder struct {
	*Node
	started   time.Time
	dir       *datadir.Dir // nil if an embedding program manages the data directory
	discovery discovery.Plan
	addresses *hostaddr.Listeners
	// certificates lists the certificates in use. Each component adds its own when it is opened.
	certificates certs.Inventory
	// awaitsClaim is set for a new node that forms its own cluster unless an existing cluster claims it.
	awaitsClaim  bool
	replacedData []string // see keptData

	stores    datadir.Stores
	clock     *cluster.Clock
	memory    *memory.Monitor
	conns     *peer.Conns
	server    *peer.Server
	captures  *capture.Service
	slowNodes *slownode.Watcher
	tiering   *diskwatch.Tiering
	peerLinks *health.Links
	gate      *gate.Gate

	objectStore *objectstore.Monitor   // nil if the node has no object store
	claim       *bucketclaim.Ownership // nil without an object store
	location    bucketclaim.Location   // of the data directory
	tokens      *oauth2.Backend        // nil without OAuth 2

	edge        *edge.Edge
	mqttFlows   *mqttflows.Store
	tracker     *cluster.StreamTracker
	definitions *cluster.Definitions
	leading     *cluster.Leading
	routes      *routing.Table
	deadLetters *deadletter.Router
	removals    *removals.Recorder
	transient   *transient.Log
	spiller     spilling.Spiller

	finishSettling func() // nil unless the node stops gracefully; see settleOnStop

	logins        adapt.LeasedLogins
	attempts      auth.Attempts
	roster        *roster.Roster
	quotas        *quotas.Quotas
	stats         stats.Node
	recorder      *observe.Recorder
	importer      *provision.Importer
	retirement    *maintenance.Retirement
	pauser        *minority.Pauser
	eventExchange *outboxes.EventExchange
	frontEnds     frontEnds
	links         links.Links
	mover         *queuemove.Mover
	moves         *queuemove.Admin
	meter         *balancing.Meter
	placing       balancing.Config
	spreader      *balancing.Spreader
	roles         *roles.Roles
	finisher      *leftovers.Finisher
	standbyAdmin  standbyOperator
	unreplicated  management.UnreplicatedFunc
}

// assemble creates the components without starting them.
func (b *builder) assemble(keys *security.Keys, incarnation string) error {
	peerAddr := b.endpoints.Peers.Addr().String()
	b.clock = cluster.NewClock(b.cfg.World.WallClock, b.cfg.Logger)
	b.removed = observe.NewRemovalRecord(b.cfg.usableMemory(), b.clock.Now)
	b.memory = b.newMemory()
	b.outboxes = outboxes.New(b.cfg.Name, b.cfg.eventVHost(), b.cfg.amqp091().MaxPropertyBytes())
	b.outboxes.Events.AMQP10 = b.cfg.Events.AMQP10
	b.ineligible = nodestate.NewIneligibility(func(yield bool) { b.cluster.Host.SetIneligible(yield) })
	if err := b.assemblePeers(keys, incarnation, peerAddr); err != nil {
		return err
	}
	if err := b.assembleMeta(peerAddr); err != nil {
		return err
	}
	if err := b.assembleQueues(incarnation); err != nil {
		return err
	}
	b.attempts.Sources = b.cfg.Auth.TrackSources
	clients, api, err := b.cfg.Auth.steps(b.outgoing())
	if err != nil {
		return err
	}
	b.tokens = tokenBackend(clients, api)
	users := auth.Config{
		Backends:        clients,
		User:            b.cluster.Meta.User,
		Permission:      b.cluster.Meta.Permission,
		TopicPermission: b.cluster.Meta.TopicPermission,
		VHost:           b.view.HasVHost,
		LoopbackUsers:   b.cfg.LoopbackUsers,
		Mechanisms:      b.cfg.Auth.Mechanisms,
		AnonymousUser:   b.cfg.Auth.AnonymousUser,
		CertLogin:       b.cfg.Auth.CertLogin,
		Attempts:        &b.attempts,

		AnonymousPassword: b.cfg.Auth.AnonymousPassword,
	}
	b.logins = adapt.LeasedLogins{Checker: auth.New(users), Meta: b.cluster.Meta, Logger: b.cfg.Logger}
	users.Backends = api
	apiLogins := adapt.LeasedLogins{Checker: auth.New(users), Meta: b.cluster.Meta, Logger: b.cfg.Logger}
	b.cluster.Meta.WatchRoutes(b.routes.Apply)
	b.cluster.Meta.Watch(func(changes []topology.Change) {
		b.definitions.Changed(changes)
		b.cluster.Engines.Changed(changes)
		b.memory.Definitions.Changed(changes)
		collect.ForgetCounters(&b.stats, changes)
		removals.ForgetEarlierVHosts(b.removed, changes)
	})
	b.cluster.Meta.WatchGroups(func([]meta.GroupInfo) { b.cluster.Engines.LevelChanged() })
	b.cluster.Meta.Pair().Watch(b.cluster.Engines.FreezeChanged)
	return b.assembleFeatures(apiLogins)
}

func (b *builder) assemblePeers(keys *security.Keys, incarnation, peerAddr string) (err error) {
	w := b.cfg.World
	var key, secondaryKey []byte
	if keys != nil {
		key, secondaryKey = keys.GossipKey(), keys.SecondaryGossipKey()
	}
	b.cluster.Members, err = membership.New(membership.Config{
		Name: b.cfg.Name, Incarnation: incarnation, Epoch: b.cluster.Self.Epoch,
		ClusterID:  func() string { return cmp.Or(b.view.ClusterID(), b.discovery.Cluster) },
		Superseded: func(reason string) { b.conns.Fence(reason) },
		BindAddr:   b.cfg.Gossip, AdvertiseAddr: b.cfg.Advertise,
		PeerAddr: peerAddr, AMQPAddr: b.endpoints.AMQPAddr(), Zone: b.cfg.Zone, Version: b.cfg.Version,
		Seeds: b.discovery.Seeds, Key: key, SecondaryKey: secondaryKey, Missing: b.missingMembers(), Transport: w.Gossip, Logger: b.cfg.Logger,
		Resolve: w.Resolve, ListenAddrs: func() (string, string) { return b.endpoints.Peers.Addr().String(), b.endpoints.AMQPAddr() },
	})
	if err != nil {
		return err
	}
	identity := peer.Identity{ServerID: b.cluster.Self.Node, Epoch: b.cluster.Self.Epoch, Process: rand.Uint64(), ClusterID: b.view.ClusterID}
	if b.dir != nil {
		identity.Previous = b.dir.PreviousEpoch()
	}
	server := peer.ServerConfig{Identity: identity, Open: openCall, Reverts: b.cluster.Reverts, Logger: b.cfg.Logger}
	conns := peer.ConnsConfig{
		Identity: identity, Resolver: b.cluster.Members, Dial: w.Dial, Responds: b.cluster.Members.Responds, Clock: b.clock.Clock, Logger: b.cfg.Logger,
	}
	if keys != nil {
		serverTLS, clientTLS, err := keys.NodeTLS(b.cluster.Self.Node)
		if err != nil {
			return err
		}
		server.TLS, server.CheckPeer = serverTLS, security.CheckPeer
		conns.TLS = func(id string) *tls.Config { return security.Expect(clientTLS, id) }
	}
	if b.server, err = peer.NewServer(server); err != nil {
		return err
	}
	if b.conns, err = peer.NewConns(conns); err != nil {
		return err
	}
	b.cluster.Conns = b.conns
	b.peerLinks = &health.Links{Self: b.cluster.Self.Node, Conns: b.conns, Members: b.cluster.Members, Logger: b.cfg.Logger}
	b.cluster.Flags = nodestate.NewFlags(b.conns.BroadcastAlarms, func() stall.State { return b.disk.State() })
	b.cluster.Transports, err = peer.NewTransports(peer.TransportsConfig{
		Identity: identity, Conns: b.conns, Lease: lease, Alarms: b.onPeerAlarms, SnapshotRate: b.cfg.SnapshotRate, Logger: b.cfg.Logger,
		Memory: b.memory.Budget, Lineage: b.lineageOf, Diverged: b.onDivergence, Replacing: b.onReplacing, Reverts: b.cluster.Reverts,
		Comes: func(id uint64) bool {
			g, known := b.cluster.Meta.Group(id)
			return known && !g.Removed() && g.Hosts(b.cluster.Self.Node) && b.cluster.Host.IsOpening(id)
		},
	}, b.server)
	if err != nil {
		return err
	}
	if b.wasAhead {
		b.cluster.Transports.Abstain()
	}
	b.disk = diskwatch.New(diskwatch.Config{
		Log: b.log, MetaGroup: metaGroup, Transports: b.cluster.Transports, Flags: b.cluster.Flags, Ineligible: b.ineligible,
		StallTimeout: b.cfg.StallTimeout, Logger: b.cfg.Logger,
		MetaProgress:  func() (uint64, bool) { return b.cluster.Meta.WriteProgress() },
		OpenSnapshots: func(group uint64) (raft.SnapshotStore, error) { return w.Snapshots(b.cfg.path("groups"), group) },
	})
	b.cluster.Members.Watch(b.linkTo)
	return b.assembleAlarms()
}

// openCall reports whether a gRPC method may be called by a node that has not joined a cluster yet.
func openCall(method string) bool { return strings.HasPrefix(method, "/warren.v1.Bootstrap/") }

func (b *builder) assembleMeta(peerAddr string) (err error) {
	cfg := meta.Config{
		Self: meta.Node{
			ID: b.cluster.Self.Node, Name: b.cfg.Name, Zone: b.cfg.Zone, PeerAddr: peerAddr,
			AMQPAddr: b.endpoints.AMQPAddr(), Version: b.cfg.Version, Epoch: b.cluster.Self.Epoch,
		},
		Expect:    b.discovery.Expect,
		Seeded:    b.discovery.Seeded,
		Stores:    b.stores.Meta,
		Transport: b.cluster.Transports.Transport(metaGroup),
		Conns:     b.conns,
		Members:   b.metaMembers,
		LastGroup: slices.Max(append(b.log.Groups(), 0)),
		Slow:      b.view.Slow,
		Replica:   b.cluster.Transports.Replica,
		Limits:    b.cfg.ClusterLimits,
		Guard:     b.memory.Definitions,

		ClockReady: b.clock.Ready(),
		Clock:      b.clock.Now,

		ClosedReplica: func(ctx context.Context, serverID string, group uint64) (peer.ClosedReplica, error) {
			return b.cluster.Host.ClosedReplica(ctx, serverID, group) // wrapped in a closure, because b.cluster.Host does not exist yet
		},
		SegmentGaps: func(ctx context.Context, serverID string, group uint64) (peer.SegmentGaps, error) {
			return b.cluster.Host.SegmentGaps(ctx, serverID, group)
		},
		StoredEpoch: b.inspectRecoverySource,

		MQTTLimits: b.cfg.Protocols.MQTTLimits, Events: b.outboxes.Events,

		GroupsPerNode: b.cfg.GroupsPerNode, Replicas: b.cfg.Replicas, PlacesQueues: b.cfg.QueuesPerGroup > 0 || b.cfg.BalanceQueues,
		RebuildAfter: b.cfg.RebuildAfter, ForgetAfter: b.cfg.ForgetAfter,
		MaxVoters: b.cfg.MetaVoters, StallTimeout: b.cfg.StallTimeout,

		Logger: b.cfg.Logger,
	}
	cfg.Stores.Snapshots = b.disk.Snapshots.Snapshots(b.stores.Meta.Snapshots)
	b.first(&cfg)
	m, err := meta.New(cfg)
	if err != nil {
		return err
	}
	b.cluster.Meta = m
	b.gate = &gate.Gate{
		Store: m.Pair(), Now: b.clock.Now, Logger: b.cfg.Logger, Level: m.Level, AwaitVisible: m.Lease().AwaitVisible, FindLeftovers: b.findLeftovers,
		View: m.View,
	}
	m.Register(b.server)
	b.slowNodes = b.newSlowNodes()
	return nil
}

func (b *builder) newSlowNodes() *slownode.Watcher {
	cfg := slownode.Config{
		Self: b.cluster.Self.Node, Log: b.log, Meta: b.cluster.Meta, Conns: b.conns, Flags: b.cluster.Flags, Logger: b.cfg.Logger,
		Disk: b.cfg.World.FS, ProbeFile: filepath.Join(b.cfg.path("log"), "probe"),
	}
	if m, ok := b.cfg.resources().(*alarm.Machine); ok {
		cfg.Root = m.Root
	}
	return slownode.New(cfg)
}

// assembleAlarms creates the memory and disk monitor. Other nodes learn of this node's alarms through heartbeats.
func (b *builder) assembleAlarms() (err error) {
	if m, ok := b.cfg.resources().(*alarm.Machine); ok {
		if err := m.CheckProc(); err != nil {
			b.cfg.Logger.Warn("/proc is not readable, so memory use is estimated and cgroup limits are unknown; mount /proc or set --memory", "error", err)
		}
	}
	b.tiering = &diskwatch.Tiering{Resources: b.cfg.resources(), Limits: b.cfg.World.SegmentLimits, LogNeeds: b.log.Needs()}
	b.cluster.Alarms, err = alarm.New(alarm.Config{
		Self: b.cluster.Self.Node, Resources: b.cfg.resources(),
		Watermark: b.cfg.Watermark, DiskFreeLimit: b.cfg.DiskFreeLimit,
		DiskNeeded: uint64(b.log.NeedsFor(int64(b.cfg.MaxMessageBytes))), MemoryLimit: b.followWatermark,
		DiskShortage: func() string { return diskwatch.Shortage(b.log, b.cluster.Host, b.tiering) },
		InFlight:     b.memory.Budget.Traffic, MemoryTarget: b.cfg.MemoryTarget,
		ClusterAlarm: func() string { return b.gate.LagAlarm() }, // a closure, because the gate is created later
		QueueAlarm:   func() map[queue.ID]string { return b.gate.QueueAlarm() },
		Tell:         b.announceAlarms, Locate: b.view.StoredAt, Logger: b.cfg.Logger,
	})
	return err
}

// announceAlarms sends this node's alarms to its peers. During a disk alarm, it also has other nodes take over the queue groups that this
// node leads, where possible. Clients can then keep publishing as long as a majority of nodes has free disk space.
func (n *Node) announceAlarms(k alarm.Kind) {
	flags := uint32(k)
	if n.ineligible.Is(nodestate.ShuttingDown) {
		flags |= nodestate.FlagShuttingDown
	}
	n.cluster.Flags.Announce(&flags)
	n.outboxes.ReportAlarms(k)
	n.ineligible.Set(nodestate.DiskAlarm, k&alarm.Disk != 0)
}

// onPeerAlarms records a peer's alarms and state flags.
func (b *builder) onPeerAlarms(serverID string, alarms uint32) {
	b.cluster.Flags.Record(serverID, alarms)
	b.peerLinks.RecordHeartbeat(serverID, alarms)
	b.cluster.Alarms.SetPeerAlarms(serverID, alarm.Kind(alarms))
}

// linkTo connects to each new member, so that all nodes receive each other's alarms.
func (b *builder) linkTo(e membership.Event) {
	if e.Kind != membership.Joined {
		return
	}
	for _, id := range b.cluster.Meta.Forgotten() { // a new member often replaces a removed server, so now is the time to drop the connections to removed servers
		b.conns.Forget(id)
	}
	if _, err := b.conns.Conn(e.Member.ID); err != nil {
		b.cfg.Logger.Debug("cannot connect to cluster member", "node", e.Member.ID, "error", err)
	}
}
