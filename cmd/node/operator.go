package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/auth/oauth2"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/direct"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/listener/httpserver"
	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cluster/roster"
	"github.com/warrenmq/warren/cluster/security"
	"github.com/warrenmq/warren/cmd/control"
)

// assembleOperators creates the client roster, the statistics recorder and the HTTP API.
func (n *Node) assembleOperators() (err error) {
	n.roster, err = roster.New(roster.Config{
		Conns: n.conns, Others: n.others, Limits: limits{n.meta}, Local: n, Yield: n.yieldClientID, Logger: n.logger,
	})
	if err != nil {
		return err
	}
	n.roster.Register(n.server)
	n.recorder = observe.New(observe.Config{
		Stats: &n.stats, Engines: n.engines.All, Clients: n.broker.Load, Machine: func() []uint64 { return machineRow(n.alarms.Status(), n.openClients()) },
		HasVHost: n.hasVHost, Global: n.cfg.Management.GlobalSamples, Detailed: n.cfg.Management.BasicSamples,
	})
	login, err := n.login()
	if err != nil {
		return err
	}
	capture, cut := n.assembleCapture()
	n.management, err = management.New(management.Config{
		Definitions: newVHosts{n.definitions, n}, Access: n.meta, Queues: operatorsQueues{queues{n.edge, n.definitions}, n, &leaderCache{node: n}},
		Clients: n.roster, Nodes: operatorsNodes{n}, Replicas: operatorsReplicas{n.meta, n}, Dialer: apiDialer{n}, Messages: n.edge, Health: n.health, Authenticator: leasedLogins{n.apiChecker, n},
		Penalty: httpserver.Penalize, Login: login, Restrictions: n.cfg.Management.Restrictions, Attempts: &n.attempts, Passwords: n.cfg.Auth.Passwords, Settings: managementSettings(n.cfg.Settings),
		Observer: n.recorder, Local: local{n}, Balancer: balancer{n}, MQTT: n.mqttManagement(), Capture: capture, Cut: cut, Workers: n.workers.Load,
		Restore: n.restoreService(), Firehose: n.outboxes.firehose,
		DefaultQueueType: n.cfg.First.QueueType, ReviseQueues: n.cfg.ReviseQueues, ClusterTags: n.cfg.Management.ClusterTags, NodeTags: n.cfg.Management.NodeTags,
		Core: core.Config{
			Clock:  n.clock.Now,
			Queues: queues{n.edge, n.definitions}, Cleanup: n.definitions, Lease: n.meta.Lease(), Stats: &n.stats, Quotas: n.quotas, RelaxedRedeclare: n.cfg.RelaxedRedeclare,
		},
		MaxBodyBytes: n.cfg.Management.MaxBodyBytes, SessionTimeout: n.cfg.Management.SessionTimeout,
		Version: n.cfg.Version, RabbitMQVersion: n.cfg.ProductVersion, ClusterName: n.cfg.ClusterName, Logger: n.logger,
	})
	return err
}

// login returns the login methods of the management UI.
func (n *Node) login() (l management.Login, err error) {
	m, auth := &n.cfg.Management, &n.cfg.Auth
	l = management.Login{Passwords: m.Passwords, Page: m.URL, Certified: n.managed.HasCertificateFor}
	for _, at := range m.SignIn {
		provider := ""
		for _, s := range auth.OAuth2.Servers {
			if s.ID == at.Server {
				provider = s.Provider
			}
		}
		if at.Client, err = auth.providerClient(provider, n.logger); err != nil {
			return l, err
		}
		l.At = append(l.At, oauth2.NewSignIn(at))
	}
	return l, nil
}

func managementSettings(list []control.Setting) (settings []management.Setting) {
	for _, s := range list {
		settings = append(settings, management.Setting{Key: s.Key, Value: s.Value})
	}
	return settings
}

// others returns the ServerIDs of the other running nodes.
func (n *Node) others() (ids []string) {
	for _, e := range n.liveness.Edges() {
		if e != n.self {
			ids = append(ids, e.Node)
		}
	}
	return ids
}

// limits implements roster.Limits with the meta group.
type limits struct{ meta *meta.Meta }

func (l limits) VHostConnections(vhost string) (limit int64, set bool) {
	l.meta.View(func(t *topology.Topology) { limit, set = t.Limits(vhost)[topology.MaxConnections] })
	return limit, set && limit >= 0
}

func (l limits) UserConnections(user string) (limit int64, set bool) {
	limit, set = l.meta.UserLimits(user)[meta.MaxConnections]
	return limit, set && limit >= 0
}

// admission is core.Admission over the roster.
type admission struct {
	roster *roster.Roster
	meta   *meta.Meta
}

func (a admission) Admit(ctx context.Context, i core.Info) (release func(), err error) {
	return a.roster.Admit(ctx, i.VHost, i.User)
}

func (a admission) MaxChannels(user string) (limit int, limited bool) {
	most, set := a.meta.UserLimits(user)[meta.MaxChannels]
	return int(most), set && most >= 0
}

// openConnections returns the open connections with a name, or all of them for "".
func (n *Node) openConnections(name string) []core.Info {
	if l := n.broker.Load(); l != nil {
		return l.Connections(name)
	}
	return nil
}

// Close closes the client connection with a name, and reports whether it existed.
func (n *Node) Close(name, reason string) bool {
	l := n.broker.Load()
	return l != nil && l.Close(name, reason)
}

// Channels counts the channels of a user.
func (n *Node) Channels(user string) (channels int) {
	for _, i := range n.openConnections("") {
		if i.User == user {
			channels += i.Channels
		}
	}
	return channels
}

// operatorsQueues implements management.Queues.
type operatorsQueues struct {
	queues
	node    *Node
	leaders *leaderCache
}

// Place returns the node names of a queue's leader and replicas.
func (q operatorsQueues) Place(d *topology.Queue) (p management.Place) {
	if d.Group == 0 {
		return management.Place{Leader: security.NodeName(d.Home)}
	}
	g, _ := q.node.meta.Group(d.Group)
	p.Leader = security.NodeName(q.leaders.leader(d.Group))
	for _, id := range g.Replicas {
		p.Members = append(p.Members, security.NodeName(id))
		if q.node.alive(id) {
			p.Online = append(p.Online, security.NodeName(id))
		}
	}
	return p
}

// replicas is core.Config.Replicas.
func (q operatorsQueues) replicas(d *topology.Queue) (leader string, replicas []string) {
	p := q.Place(d)
	if d.Group == 0 {
		return p.Leader, []string{p.Leader}
	}
	return p.Leader, p.Members
}

// apiDialer is management.Dialer. It fails until the node serves clients.
type apiDialer struct{ *Node }

func (d apiDialer) Open(ctx context.Context, id *auth.Identity, from, vhost string) (*direct.Client, error) {
	broker := d.broker.Load()
	if broker == nil {
		return nil, leader.ErrUnavailable
	}
	return direct.New(broker).Open(ctx, id, from, vhost)
}

// operatorsNodes implements management.Nodes.
type operatorsNodes struct{ *Node }

// Self is this node's name.
func (n operatorsNodes) Self() string { return n.cfg.Name }

// ClusterID returns the ID of the cluster.
func (n operatorsNodes) ClusterID() string { return n.clusterID() }

// Names returns the sorted names of all nodes. A node that returned with an empty disk appears once.
func (n operatorsNodes) Names() (names []string) {
	for _, m := range n.meta.Nodes() {
		names = append(names, m.Name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Maintain drains or revives a node, which must be running.
func (n operatorsNodes) Maintain(ctx context.Context, name string, drained bool) error {
	if name == n.cfg.Name {
		return n.Node.Maintain(ctx, drained)
	}
	others := n.others()
	i := slices.IndexFunc(others, func(id string) bool { return security.NodeName(id) == name })
	if i < 0 {
		return fmt.Errorf("node %s is not running or is unreachable from this node", name)
	}
	return n.roster.MaintainNode(ctx, others[i], drained)
}

// ForgetNode removes a node that is down.
func (n operatorsNodes) ForgetNode(ctx context.Context, name string, force bool) error {
	err := n.Forget(ctx, name, force)
	switch {
	case errors.Is(err, meta.ErrAlive):
		return fmt.Errorf("%w: %w", err, management.ErrRuns)
	case errors.Is(err, meta.ErrNeeded):
		return fmt.Errorf("%w: %w", err, management.ErrNeeded)
	}
	return err
}

// operatorsReplicas implements management.Replicas.
type operatorsReplicas struct {
	*meta.Meta
	node *Node
}

// replicaTimeout is how long a replica may take to respond before it counts as down.
const replicaTimeout = time.Second

// Replicas queries all replicas of a group concurrently.
func (r operatorsReplicas) Replicas(ctx context.Context, group uint64) []management.Replica {
	ctx, cancel := context.WithTimeout(ctx, replicaTimeout)
	defer cancel()
	g, _ := r.Group(group)
	ids := slices.Concat(g.Replicas, slices.DeleteFunc(slices.Clone(g.Target), func(id string) bool { return slices.Contains(g.Replicas, id) }))
	list := make([]management.Replica, len(ids))
	var asking sync.WaitGroup
	for i, id := range ids {
		asking.Go(func() {
			a, err := r.node.transports.Replica(ctx, id, group)
			list[i] = management.Replica{
				Node: security.NodeName(id), Voter: slices.Contains(g.Replicas, id), Err: err, State: a.State,
				Last: a.Last, Applied: a.Applied, Committed: a.Committed, Snapshot: a.Snapshot, Term: a.Term, Version: r.Level(),
			}
		})
	}
	asking.Wait()
	slices.SortFunc(list, func(a, b management.Replica) int { return strings.Compare(a.Node, b.Node) })
	return list
}

// Lost returns a recovery plan for each group that has lost its majority.
func (r operatorsReplicas) Lost(ctx context.Context) (list []management.Remains, err error) {
	lost, err := r.Meta.Lost(ctx)
	for _, one := range lost {
		list = append(list, recoveryPlan(one))
	}
	return list, err
}

// Recover forces the recovery of a group that has lost its majority.
func (r operatorsReplicas) Recover(ctx context.Context, group uint64) (management.Remains, error) {
	left, err := r.Renew(ctx, group)
	return recoveryPlan(left), err
}

func recoveryPlan(r meta.Remains) management.Remains {
	missing := make([]string, len(r.Missing))
	for i, id := range r.Missing {
		missing[i] = security.NodeName(id)
	}
	plan := management.Remains{Group: r.Group, Missing: missing, Heir: security.NodeName(r.Heir), UnreadableEntries: r.UnreadableEntries}
	for _, id := range r.Corrupt {
		plan.Corrupt = append(plan.Corrupt, security.NodeName(id))
	}
	return plan
}
