package node

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/deadletter"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/routing"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/edge"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/cluster/membership"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cluster/peer"
	"github.com/warrenmq/warren/cluster/security"
	"github.com/warrenmq/warren/cmd/node/internal/removals"
)

// metaGroup is the meta group's number among the Raft groups.
const metaGroup = 0

// lease is how long a leader may rely on a response from its followers. They wait at least Raft's heartbeat timeout of
// 1 s before they elect another leader.
const lease = 700 * time.Millisecond

// assemble creates the components without starting them.
func (n *Node) assemble(peerAddr string) error {
	n.peerAddr = peerAddr
	n.clock = cluster.NewClock(n.cfg.World.WallClock, n.logger)
	n.assembleOutboxes()
	if err := n.assemblePeers(peerAddr); err != nil {
		return err
	}
	if err := n.assembleMeta(peerAddr); err != nil {
		return err
	}
	if err := n.assembleQueues(); err != nil {
		return err
	}
	n.attempts.Sources = n.cfg.Auth.TrackSources
	clients, api, err := n.cfg.Auth.steps(n.cfg.Logger)
	if err != nil {
		return err
	}
	users := auth.Config{
		Backends:        clients,
		User:            n.meta.User,
		Permission:      n.meta.Permission,
		TopicPermission: n.meta.TopicPermission,
		VHost:           n.hasVHost,
		LoopbackUsers:   n.cfg.LoopbackUsers,
		Mechanisms:      n.cfg.Auth.Mechanisms,
		AnonymousUser:   n.cfg.Auth.AnonymousUser,
		CertLogin:       n.cfg.Auth.CertLogin,
		Attempts:        &n.attempts,
	}
	n.checker = auth.New(users)
	users.Backends = api
	n.apiChecker = auth.New(users)
	n.meta.Watch(func(changes []topology.Change) {
		n.routes.Apply(changes)
		n.definitions.Changed(changes)
		n.engines.Changed(changes)
		n.forgetCounters(changes)
	})
	n.meta.WatchGroups(func([]meta.GroupInfo) { n.engines.Raised() })
	n.assembleQuotas()
	return n.assembleOperators()
}

func (n *Node) hasVHost(name string) (ok bool) {
	n.meta.View(func(t *topology.Topology) { ok = t.VHost(name) != nil })
	return ok
}

// clusterID is "" until the node belongs to a cluster.
func (n *Node) clusterID() string {
	if n.meta == nil {
		return ""
	}
	return n.meta.ClusterID()
}

func (n *Node) assemblePeers(peerAddr string) (err error) {
	w := n.cfg.World
	var key []byte
	if n.keys != nil {
		key = n.keys.GossipKey()
	}
	n.members, err = membership.New(membership.Config{
		Name: n.cfg.Name, Incarnation: n.folder.Incarnation(), Epoch: n.self.Epoch,
		ClusterID:  n.gossipedCluster,
		Superseded: func(reason string) { n.conns.Fence(reason) },
		BindAddr:   n.cfg.Gossip, AdvertiseAddr: n.cfg.Advertise,
		PeerAddr: peerAddr, AMQPAddr: n.clients.Addr().String(), Zone: n.cfg.Zone, Version: n.cfg.Version,
		Seeds: n.discovery.seeds, Key: key, Transport: w.Gossip, Logger: n.logger,
	})
	if err != nil {
		return err
	}
	identity := peer.Identity{ServerID: n.self.Node, Epoch: n.self.Epoch, Process: rand.Uint64(), ClusterID: n.clusterID}
	server := peer.ServerConfig{Identity: identity, Open: openCall, Logger: n.logger}
	conns := peer.ConnsConfig{Identity: identity, Resolver: n.members, Dial: w.Dial, Responds: n.members.Responds, Clock: n.clock.Clock, Logger: n.logger}
	if n.keys != nil {
		serverTLS, clientTLS, err := n.keys.NodeTLS(n.self.Node)
		if err != nil {
			return err
		}
		server.TLS, server.CheckPeer = serverTLS, security.CheckPeer
		conns.TLS = func(id string) *tls.Config { return security.Expect(clientTLS, id) }
	}
	if n.server, err = peer.NewServer(server); err != nil {
		return err
	}
	if n.conns, err = peer.NewConns(conns); err != nil {
		return err
	}
	n.transports, err = peer.NewTransports(peer.TransportsConfig{
		Identity: identity, Conns: n.conns, Lease: lease, Alarms: n.onPeerAlarms, SnapshotRate: n.cfg.SnapshotRate, Logger: n.logger,
		Comes: func(id uint64) bool {
			g, known := n.meta.Group(id)
			return known && g.Hosts(n.self.Node) && n.host.Comes(id)
		},
	}, n.server)
	if err != nil {
		return err
	}
	n.members.Watch(n.linkTo)
	return n.assembleAlarms()
}

// openCall reports whether a node that has no cluster yet may call a gRPC method.
func openCall(method string) bool { return strings.HasPrefix(method, "/warren.v1.Bootstrap/") }

func (n *Node) assembleMeta(peerAddr string) (err error) {
	cfg := meta.Config{
		Self: meta.Node{
			ID: n.self.Node, Name: n.cfg.Name, Zone: n.cfg.Zone, PeerAddr: peerAddr,
			AMQPAddr: n.clients.Addr().String(), Version: n.cfg.Version, Epoch: n.self.Epoch,
		},
		Expect:    n.discovery.expect,
		Seeded:    n.discovery.seeded,
		Stores:    n.stores.Meta,
		Transport: n.transports.Transport(metaGroup),
		Conns:     n.conns,
		Members:   n.metaMembers,
		Replica:   n.transports.Replica,
		Limits:    n.cfg.ClusterLimits,

		ClockReady: n.clock.Ready(),
		Clock:      n.clock.Now,

		ClosedReplica: func(ctx context.Context, serverID string, group uint64) (peer.ClosedReplica, error) {
			return n.host.ClosedReplica(ctx, serverID, group) // the host is created later
		},
		MQTTLimits: n.cfg.Protocols.MQTTLimits, Events: n.eventPublisher(),

		GroupsPerNode: n.cfg.GroupsPerNode, Replicas: n.cfg.Replicas,
		RebuildAfter: n.cfg.RebuildAfter, ForgetAfter: n.cfg.ForgetAfter,
		MaxVoters: n.cfg.MetaVoters, StallTimeout: n.cfg.StallTimeout,

		Logger: n.logger,
	}
	cfg.Stores.Snapshots = n.disk.snapshots.Snapshots(n.stores.Meta.Snapshots)
	if err := n.first(&cfg); err != nil {
		return err
	}
	m, err := meta.New(cfg)
	if err != nil {
		return err
	}
	n.meta = m
	m.Register(n.server)
	return nil
}

func (n *Node) metaMembers() []meta.Member {
	members := n.members.Members()
	list := make([]meta.Member, len(members))
	for i, m := range members {
		list[i] = meta.Member{ID: m.ID, Name: m.Name, Epoch: m.Epoch, Alive: m.Alive,
			Ended: n.liveness.Ended(leader.EdgeID{Node: m.ID, Epoch: m.Epoch})}
	}
	return list
}

func (n *Node) assembleQueues() (err error) {
	n.liveness = n.newLiveness()
	n.conns.WatchDead(func(id string) {
		if !n.conns.Up(id) { // otherwise it has restarted, and Dead would mark the new process
			n.liveness.Dead(id)
		}
	})
	n.conns.WatchDead(func(string) { n.meta.Look() })
	n.conns.WatchDead(n.alarms.Gone)
	n.conns.Watch(func(id string, up bool) {
		if up {
			n.liveness.Up(id)
		}
	})
	n.engines = &cluster.Engines{LeaderOf: n.leaderHere}
	if err := n.assembleEdge(); err != nil {
		return err
	}
	n.definitions = cluster.NewDefinitions(cluster.DefinitionsConfig{
		Self: n.self, Meta: n.meta, Edge: n.edge, Engines: n.engines, Logger: n.logger,
		GroupSize: n.meta.Replicas(), EnsureGroup: n.meta.EnsureGroup, Locator: n.cfg.LeaderLocator, Alive: n.alive,
		ReplicateTransient: n.cfg.ReplicateTransient,
		Route: func(vhost, exchange string, m *queue.Message) []queue.ID {
			return deadletter.Queues(n.routes, vhost, exchange, m)
		},
		Stats: &n.stats,
	})
	n.routes = routing.NewTable(routing.Config{Local: n.definitions.Led, Random: rand.IntN})
	ofQueues := n.logger.With("category", "queue")
	n.deadLetters = deadletter.New(deadletter.Config{
		Routes: n.routes, Publisher: deadLetterPublisher{n.edge}, Ready: n.meta.Ready(), Current: n.current, Level: n.meta.Level,
		Name: n.queueName, Logger: ofQueues,
	})
	n.removals = removals.New(&n.stats, ofQueues)
	n.leading = &cluster.Leading{
		Self: n.self, Meta: n.meta, Edge: n.edge, Engines: n.engines, Liveness: n.liveness, Clock: n.clock.Now,
		Unused: n.definitions.Unused, Expired: n.definitions.Expired, DeadLetter: n.deadLetters.DeadLetter, Ledger: n.removals.Observe,
		CountReturns: n.cfg.CountReturns, VHosts: &n.stats.VHosts, Filters: &n.stats.Filters, Releases: &n.stats.Releases, Logger: ofQueues,
		DroppedAnnotations: &n.stats.DroppedAnnotations,
	}
	if err := n.assembleTransient(); err != nil {
		return err
	}
	n.host, err = group.NewHost(group.Config{
		Self:    n.self.Node,
		Entries: func(id uint64) (group.Entries, error) { return n.log.Group(id), nil },
		Stable: func(id uint64) (raft.StableStore, error) {
			return n.disk.stable.Stable(n.stores.HardState.Group(id)), nil
		},
		Snapshots: n.openSnapshots,
		Transport: func(id uint64) group.Transport { return groupTransport{n.transports.Transport(id)} },
		Lead:      n.lead,
		Life:      n.recoveryEpoch,
		Queues:    n.queuesIn,
		Resign:    n.engines.Resign,
		Applied:   n.engines.Applied,
		Replicas:  n.replicas,
		Expel:     n.transports.Expel,
		Conn:      n.conns.Conn,
		Wipe: func(id uint64) error {
			return errors.Join(n.log.DropGroup(id), n.cfg.World.DropSnapshots(n.path("groups"), id))
		},
		Forgot:         n.stores.MayHaveLost,
		Preferred:      n.wanted,
		Yields:         n.cannotLead,
		Clock:          n.clock.Now,
		SnapshotLimits: n.cfg.World.SnapshotLimits,
		Logger:         n.logger,
	})
	if err != nil {
		return err
	}
	n.host.Register(n.server)
	return nil
}

func (n *Node) assembleEdge() error {
	incarnation, err := strconv.ParseUint(n.folder.Incarnation(), 16, 64)
	if err != nil {
		return fmt.Errorf("incarnation: %w", err)
	}
	n.edge = edge.New(edge.Config{
		Self:      n.self,
		Session:   queue.Session{Incarnation: incarnation, Epoch: n.self.Epoch},
		Local:     n.engines,
		Conns:     n.conns,
		Locate:    func(id queue.ID) (edge.Target, bool) { return cluster.Locate(n.meta, id) },
		Replicas:  n.replicas,
		HomeAlive: n.homeAlive,
		AnyGroup:  n.anyLedGroup,
		Caller:    caller,
		Match:     management.MatchMessages,
		Logger:    n.logger,

		UnconfirmedBytes: n.cfg.UnconfirmedBytes, PublishTimeout: n.cfg.PublishTimeout,
	})
	n.edge.Register(n.server)
	return nil
}

// groupTransport adapts a peer.Transport to group.Transport.
type groupTransport struct{ *peer.Transport }

func (t groupTransport) LastIndex(id string) (uint64, time.Time) {
	p := t.Progress(id)
	return p.LastIndex, p.At
}

func caller(ctx context.Context) (leader.EdgeID, bool) {
	c, ok := peer.CallerOf(ctx)
	return leader.EdgeID{Node: c.ServerID, Epoch: c.Epoch}, ok
}

// corrupt stops a replica whose log is unreadable. It neither serves nor votes until the other replicas have rebuilt
// it.
func (n *Node) corrupt(id uint64, cause error) {
	n.host.Corrupt(id, cause)
}

// lead serves a group that this node leads, once it knows that no forced recovery has made its replica stale.
func (n *Node) lead(ctx context.Context, g *group.Group, term uint64) {
	select {
	case <-n.clock.Ready(): // follows the meta group's Ready
	case <-ctx.Done():
		return
	}
	if g.Lives() {
		n.leading.Lead(ctx, g.ID(), term, g)
	}
}

func (n *Node) recoveryEpoch(id uint64) group.Life {
	g, _ := n.meta.Group(id)
	return group.Life{Number: g.Life, Heir: g.Heir, Empty: g.Empty}
}

func (n *Node) queuesIn(id uint64) (queues []queue.ID) {
	n.meta.View(func(t *topology.Topology) {
		for _, q := range t.QueuesIn(id) {
			queues = append(queues, q.ID)
		}
	})
	return queues
}

// spares reports whether the other replicas of a group are healthy enough to rebuild the local one.
func (n *Node) spares(id uint64) bool {
	return n.host.Spares(id, n.alive)
}

func (n *Node) alive(serverID string) bool {
	m, ok := n.members.Member(serverID)
	return ok && m.Alive
}

func (n *Node) peers() []cluster.Peer {
	members := n.members.Members()
	list := make([]cluster.Peer, len(members))
	for i, m := range members {
		list[i] = cluster.Peer{ID: leader.EdgeID{Node: m.ID, Epoch: m.Epoch}, Alive: m.Alive}
	}
	return list
}

func (n *Node) replicas(id uint64) []string {
	g, _ := n.meta.Group(id)
	return g.Replicas
}

// leaderHere returns a group's leader as the local replica knows it. If hosted is false, the caller must query other
// nodes. That includes a replica that was removed from the group or has not joined it yet, because no leader contacts
// it.
func (n *Node) leaderHere(id uint64) (serverID string, hosted bool) {
	g, _ := n.meta.Group(id)
	if !g.Hosts(n.self.Node) {
		return "", false
	}
	serverID, hosted = n.host.Leader(id)
	return serverID, hosted && (serverID != "" || slices.Contains(g.Replicas, n.self.Node))
}

// homeAlive reports whether a process with transient queues counts as running. It does until it is known to have exited
// and its queues are no longer defined.
func (n *Node) homeAlive(home leader.EdgeID) (alive bool) {
	if !n.liveness.Gone(home) {
		return true
	}
	n.meta.View(func(t *topology.Topology) {
		for _, q := range t.QueuesAt(home.Node) {
			alive = alive || q.HomeEpoch == home.Epoch
		}
	})
	return alive
}
