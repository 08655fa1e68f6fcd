package node

import (
	"context"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/inprocess"
	"github.com/warrenmq/warren/broker/listener/httpserver"
	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/cluster/log/stall"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cluster/roster"
	"github.com/warrenmq/warren/cluster/usage"
	"github.com/warrenmq/warren/cmd/node/internal/adapt"
	"github.com/warrenmq/warren/cmd/node/internal/admin"
	"github.com/warrenmq/warren/cmd/node/internal/balancing"
	"github.com/warrenmq/warren/cmd/node/internal/clients"
	"github.com/warrenmq/warren/cmd/node/internal/collect"
	"github.com/warrenmq/warren/cmd/node/internal/health"
	"github.com/warrenmq/warren/cmd/node/internal/maintenance"
	"github.com/warrenmq/warren/cmd/node/internal/minority"
	"github.com/warrenmq/warren/cmd/node/internal/operator"
	"github.com/warrenmq/warren/cmd/node/internal/outboxes"
	"github.com/warrenmq/warren/cmd/node/internal/provision"
	"github.com/warrenmq/warren/cmd/node/internal/queuemove"
	"github.com/warrenmq/warren/cmd/node/internal/quotas"
	"github.com/warrenmq/warren/cmd/node/internal/replicacount"
	"github.com/warrenmq/warren/cmd/node/internal/reset"
	"github.com/warrenmq/warren/cmd/node/internal/settling"
	"github.com/warrenmq/warren/internal/broker/optional/grants"
	"github.com/warrenmq/warren/internal/xslices"
)

var _ grants.Finder = (*meta.Meta)(nil)

// assembleFeatures creates the features that build on the cluster components. Some features and the HTTP API depend on each other. To break
// the cycle, those features get closures that look up the API at call time.
func (b *builder) assembleFeatures(apiLogins adapt.LeasedLogins) (err error) {
	b.quotas = quotas.New(b.cluster.Meta, usage.Config{Conn: b.conns.Conn, Others: b.view.QuotaPeers, Engines: b.cluster.Engines.All, Logger: b.cfg.Logger})
	b.quotas.Register(b.server)
	b.clients = clients.New(b.cfg.Name, b.cluster.Meta)
	b.roster, err = roster.New(roster.Config{
		Conns: b.conns, Others: b.view.Others, Limits: adapt.Limits{Meta: b.cluster.Meta},
		Local: b.Node, Yield: b.frontEnds.yieldClientID, AwaitRouted: b.frontEnds.awaitRouted, Logger: b.cfg.Logger,
	})
	if err != nil {
		return err
	}
	b.roster.Register(b.server)
	survey := queuemove.Survey{Peers: nodequery.Client{Broadcast: b.roster.AskAll, Logger: b.cfg.Logger}, Browse: b.edge.Browse}
	b.moves = &queuemove.Admin{Meta: b.cluster.Meta, Nodes: b.view, Space: survey}
	b.importer, b.pauser = b.newImporter(), b.newPauser()
	b.eventExchange = outboxes.NewEventExchange(outboxes.ExchangeConfig{
		VHost: b.cfg.eventVHost(), Outboxes: b.outboxes, Meta: b.cluster.Meta, View: b.view, Apply: b.importer.VHosts.Apply, Logger: b.cfg.Logger,
	})
	b.health = health.New(health.Config{
		MaxConnections: b.cfg.MaxConnections, Expect: b.cfg.Expect, Meta: b.cluster.Meta, View: b.view, Host: b.cluster.Host, Paused: b.pauser.Reason,
		Disk: b.disk, Log: b.log, Alarms: b.cluster.Alarms, Conns: b.conns, Ineligible: b.ineligible, Endpoints: b.endpoints, Clients: b.clients,
		CaughtUp: func(ctx context.Context) bool { return b.management.CaughtUp(ctx) }, Tiering: b.tiering,
		ClaimedBy: func() string { return b.rejoiner.ClaimedBy() }, Pair: b.gate.Health, Certificates: b.certificateHealth(),
		ObjectStore: b.objectStore, Claim: b.claim, Reverts: b.cluster.Reverts, Orphans: b.cluster.Engines.Orphans, ReplacedData: b.keptData,
		Links: b.peerLinks, Throttling: b.slowNodes.Throttling, Outages: b.slowNodes.Outages, OpenFileLimit: b.cfg.openFileLimit, GoneAddresses: b.addresses.Gone,
	})
	b.settler = &settling.Settler{Edge: b.edge, Tracker: b.tracker, Liveness: b.cluster.Liveness, View: b.view, Flags: b.cluster.Flags}
	b.drainer = maintenance.New(maintenance.Config{
		Meta: b.cluster.Meta, Host: b.cluster.Host, View: b.view, Ineligible: b.ineligible, Endpoints: b.endpoints, Clients: b.clients,
		DiskStalled: b.disk.Stalled, AwaitLinksMoved: b.links.AwaitMoved, AwaitSettled: b.settler.Await, Import: b.importDefinitions, Logger: b.cfg.Logger,
	})
	b.retirement = maintenance.NewRetirement(b.drainer, b.transient.Locked, b.halt)
	b.resetter = b.newResetter()
	b.replication = &operator.Replication{
		Name: b.cfg.Name, Zone: b.cfg.Zone, Version: b.cfg.Version, AMQPAddr: b.endpoints.AMQPAddr, Serving: b.health.Serving, Report: b.health.FullReport,
		View: b.view, Meta: b.cluster.Meta, Host: b.cluster.Host, Members: b.cluster.Members, Storage: b.log, Clock: b.clock,
		Transactions: collect.Transactions{Edge: b.edge, Engines: b.cluster.Engines}.Stats,
		Conns:        b.conns, Slowness: b.slowNodes.Slowness, Disk: func() stall.State { return b.disk.State() },
	}
	b.assembleStandby()
	b.assembleBalancing()
	if err := b.assembleManagement(apiLogins); err != nil {
		return err
	}
	b.admin = admin.New(admin.Config{
		Name: b.cfg.Name, Settings: b.cfg.Settings, API: b.API(), Plugins: b.endpoints.Plugins, Replication: b.replication,
		Health: b.health, Resetter: b.resetter, StandAlone: b.forceRecovery, Halt: b.halt, Logger: b.cfg.Logger,
		WaitToStop: maintenance.NewStopWait(b.cluster.Flags, b.view).Renew, Reload: b.rereadConfig, ReloadError: b.cfg.Reload.Failure,
	})
	return nil
}

func (b *builder) newPauser() *minority.Pauser {
	return minority.New(minority.Config{
		Barrier: b.cluster.Meta.Current, DiskStalled: b.disk.Stalled, PauseListeners: b.endpoints.SetPaused, Logger: b.cfg.Logger,
		Alone: func() bool { return len(b.cluster.Meta.Nodes()) <= 1 }, Term: func() uint64 { return b.cluster.Meta.Status().Term },
		Isolated: b.slowNodes.Isolated,
	})
}

func (b *builder) newImporter() *provision.Importer {
	i := &provision.Importer{
		DefaultVHost: b.cfg.First.vhost(), Meta: b.cluster.Meta, Logger: b.cfg.Logger,
		Peers: b.view.QuotaPeers, Claim: b.roster.ClaimImport,
		ImportFile: func(ctx context.Context, name string, text []byte, again bool) error {
			return b.management.ImportFrom(ctx, name, text, again)
		},
		VHosts: &provision.VHosts{
			Definitions: b.definitions, Meta: b.cluster.Meta, QueueType: b.cfg.First.QueueType, Hashing: b.cfg.Auth.Passwords.Hashing,
			Commands: b.cfg.NewVHosts.commands, Users: b.cfg.NewVHosts.users, Limits: b.cfg.ClusterLimits,
			Audit: func(made management.Provisioned) { b.management.Configured(made) },
		},
	}
	if b.cfg.Definitions != nil {
		i.Read = func(ctx context.Context) ([]provision.File, error) {
			files, err := b.cfg.Definitions(ctx)
			return provisionFiles(files), err
		}
	}
	return i
}

func (b *builder) newResetter() *reset.Resetter {
	cfg := reset.Config{
		Name: b.cfg.Name, Seeds: b.cfg.Seeds, Dir: b.dir, Meta: b.cluster.Meta, Members: b.cluster.Members, Ineligible: b.ineligible,
		Retained: b.retained, Serving: b.health.Serving, AwaitSettled: b.settler.Await, Dial: b.cfg.World.Dial, Logger: b.cfg.Logger,
		DefaultVHost: b.cfg.First.VHost, DefaultUsers: []string{b.cfg.First.User},
	}
	for _, u := range b.cfg.NewVHosts.Users {
		cfg.DefaultUsers = append(cfg.DefaultUsers, u.Permission.User)
	}
	cfg.DefaultPolicies = xslices.Map(b.cfg.NewVHosts.Policies, func(p VHostPolicy) string { return p.Policy.Name })
	return reset.New(cfg)
}

// assembleManagement creates the statistics recorder and the HTTP API.
func (b *builder) assembleManagement(logins adapt.LeasedLogins) error {
	c, m := &b.cfg, &b.cfg.Management
	local := operator.Local{
		Clients: b.clients, Replication: b.replication,
		Commands: &operator.Commands{Alarms: b.cluster.Alarms, Endpoints: b.endpoints, Ineligible: b.ineligible, EmptyCaches: b.log.EmptyCaches, Logs: c.Log},
		Process: &operator.Process{
			Name: c.Name, Version: c.Version, DataDir: c.DataDir, ConfigFiles: c.ConfigFiles, Started: b.started, Budget: b.memory.Budget,
			Alarms: b.cluster.Alarms, Clients: b.clients, Endpoints: b.endpoints, Ineligible: b.ineligible, Logs: c.Log,
			LagAlarm: b.gate.LagAlarm,
		},
	}
	b.recorder = observe.New(observe.Config{
		Stats: &b.stats, Engines: b.cluster.Engines.All, Clients: b.clients.Broker.Load, Machine: local.Sample,
		HasVHost: b.view.HasVHost, Cluster: b.view.Size, Groups: b.view.GroupUse, Global: m.GlobalSamples, Detailed: m.BasicSamples,
	})
	login, err := c.login(b.outgoing())
	if err != nil {
		return err
	}
	login.Certified = b.endpoints.Management.HasCertificateFor
	capture, cut := b.assembleCapture()
	b.tunnels = inprocess.NewListener(c.Name)
	newGroups := &operator.NewGroups{DefaultSize: b.cluster.Meta.Replicas()}
	b.cluster.Meta.WatchGroups(newGroups.Note)
	b.management, err = management.New(management.Config{
		Nodes:    operator.Nodes{View: b.view, Name: c.Name, Meta: b.cluster.Meta, Roster: b.roster, NewGroups: newGroups, MaintainSelf: b.Maintain},
		Queues:   operator.NewQueues(b.queues(), b.view),
		Replicas: operator.Replicas{Meta: b.cluster.Meta, Transports: b.cluster.Transports},
		Balancer: operator.Balancer{Meta: b.cluster.Meta, Host: b.cluster.Host, View: b.view, Packer: balancing.Packer{Config: b.placing}, Spreader: b.spreader},
		Core: core.Config{
			Clock: b.clock.Now, Queues: b.queues(), Cleanup: b.definitions, Lease: b.cluster.Meta.Lease(), InDoubt: b.cluster.Meta.InDoubt,
			Stats: &b.stats, Quotas: b.quotas.Limiter, Memory: b.memory.Budget, RelaxedRedeclare: c.RelaxedRedeclare,
		},
		Definitions: b.importer.VHosts, Access: b.cluster.Meta, Clients: b.roster, Messages: b.edge, Health: b.health.Health,
		Dialer:        clients.Dialer{Clients: b.clients, Listener: b.tunnels, Suspended: b.endpoints.Suspended},
		Authenticator: logins, Penalty: httpserver.Penalize, Login: login, Restrictions: m.Restrictions, Attempts: &b.attempts,
		Observer: b.recorder, Local: local, MQTT: b.mqttManagement(), Workers: b.links.Supervisor, Firehose: b.outboxes.Firehose, Removals: b.removed,
		Engines: b.cluster.Engines.All, Restarted: b.cluster.Self.Epoch > 1, Streams: b.streamManagement(),
		Retirements: operator.Retirements{Meta: b.cluster.Meta, Self: b.retirement}, ForgetReplaced: operator.Nodes{Meta: b.cluster.Meta}.ForgetReplaced,
		Capture: capture, Cut: cut, Restore: b.restoreService(), AwaitDeletions: b.cluster.Meta.AwaitDeletions,
		MaxEventStreams: c.httpConns.management / 2, // the other half stays free for requests
		StandbyOperator: b.standbyAdmin, StandbyLink: b.roles, Unreplicated: b.unreplicated, Moves: b.moves,
		ExportedReplicas: replicacount.Cluster{Meta: b.cluster.Meta}.Exported,
		Closed:           func() (string, []string) { return b.gate.Refusal(), b.gate.LocalUsers() },
		Passwords:        c.Auth.Passwords, Settings: managementSettings(c.Settings), DefaultQueueType: c.First.QueueType, ReviseQueues: c.ReviseQueues,
		ClusterTags: m.ClusterTags, NodeTags: m.NodeTags, MaxBodyBytes: m.MaxBodyBytes, SessionTimeout: m.SessionTimeout,
		Version: c.Version, RabbitMQVersion: c.ProductVersion, ClusterName: c.ClusterName, Logger: b.cfg.Logger,
	})
	return err
}
