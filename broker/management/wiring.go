package management

import (
	"context"
	"slices"

	"github.com/warrenmq/warren/broker/internal/admission"
	"github.com/warrenmq/warren/broker/management/internal/accounts"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/auditlog"
	"github.com/warrenmq/warren/broker/management/internal/bindings"
	"github.com/warrenmq/warren/broker/management/internal/features"
	"github.com/warrenmq/warren/broker/management/internal/links"
	"github.com/warrenmq/warren/broker/management/internal/messages"
	"github.com/warrenmq/warren/broker/management/internal/moves"
	"github.com/warrenmq/warren/broker/management/internal/mqtt"
	"github.com/warrenmq/warren/broker/management/internal/parameters"
	"github.com/warrenmq/warren/broker/management/internal/policyeffect"
	"github.com/warrenmq/warren/broker/management/internal/sse"
	"github.com/warrenmq/warren/broker/management/internal/standbyapi"
	"github.com/warrenmq/warren/broker/management/internal/transfer"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/optional/tunnel"
	"github.com/warrenmq/warren/internal/moveplan"
	"github.com/warrenmq/warren/internal/unresponsive"
)

// wire registers the routes of all resources.
func (s *Server) wire() error {
	routes := s.assemble()
	s.gate.Sandbox = dryRunner{server: s, turn: make(chan struct{}, 1)}.handler
	return s.gate.Register(routes)
}

// assemble creates each resource with its dependencies, and returns its routes.
func (s *Server) assemble() []api.Route {
	cfg := &s.cfg
	defs := api.Catalog{Definitions: cfg.Definitions}
	peers := nodequery.Client{Broadcast: cfg.Clients.AskAll, Logger: cfg.Logger}
	rules := cfg.Core
	rules.Definitions, rules.ReviseQueues, rules.CallTimeout, rules.Logger = cfg.Definitions, cfg.ReviseQueues, cfg.Timeout, cfg.Logger

	s.gate = newGate(cfg, defs)
	s.audit = &auditlog.Log{
		Defs: defs, Peers: peers, Nodes: cfg.Nodes, Memory: s.gate.Memory, Logger: cfg.Logger,
		ClientLogger: cfg.Logger.With("category", "definitions"),
	}
	operations := &auditlog.Operations{Defs: defs, Audit: s.audit, QueueAdmin: cfg.Queues, Core: rules}
	clients := &clientAPI{
		defs: defs, audit: s.audit, peers: warningOfSilentNodes(peers, cfg.Nodes), memory: s.gate.Memory, closeConnection: cfg.Clients.CloseConnection,
	}
	users := &accounts.Users{Defs: defs, Audit: s.audit, Access: cfg.Access, Passwords: cfg.Passwords, Disconnect: clients.closeOfUser}
	permissions := &accounts.Permissions{Defs: defs, Audit: s.audit, Access: cfg.Access}
	s.attempts = &accounts.Attempts{Audit: s.audit, Peers: peers, Nodes: cfg.Nodes, Counters: cfg.Attempts, Logger: cfg.Logger}
	params := &parameters.Runtime{Defs: defs, Audit: s.audit}
	globals := &parameters.Globals{
		Defs: defs, Audit: s.audit, ClusterID: cfg.Nodes.ClusterID, DefaultTags: cfg.ClusterTags,
		DefaultName: cfg.ClusterName,
	}
	s.links = &links.API{Defs: defs, Audit: s.audit, Peers: peers, Workers: cfg.Workers, Params: params}
	exporter := &transfer.Export{
		Defs: defs, Version: cfg.Version, RabbitMQVersion: cfg.RabbitMQVersion, Users: users,
		Permissions: permissions, Globals: globals, Replicas: cfg.ExportedReplicas, Nodes: cfg.Nodes,
	}
	backlogs := func(ctx context.Context) policyeffect.Counter {
		return policyeffect.AskLeaders(unresponsive.Track(ctx), peers, func(q *topology.Queue) string { return cfg.Queues.Place(q).Leader })
	}
	s.importer = &transfer.Import{
		Defs: defs, Audit: s.audit, Access: cfg.Access, Passwords: cfg.Passwords, Backlogs: backlogs,
		MaxBodyBytes: cfg.MaxBodyBytes, Memory: s.gate.Memory, Logger: cfg.Logger, Nodes: cfg.Nodes, Replicas: cfg.ExportedReplicas,
	}
	s.queues = &queueAPI{
		defs: defs, audit: s.audit, peers: peers, placeOf: cfg.Queues.Place, timeout: cfg.Timeout,
		operations: operations, clients: clients, health: cfg.Health,
	}
	s.wireCluster(defs, peers)
	s.vhosts = &vhostAPI{
		defs: defs, audit: s.audit, peers: peers, access: cfg.Access, nodes: cfg.Nodes,
		firehose: cfg.Firehose, clients: clients,
	}
	s.finder = newFinder(cfg, defs, peers)
	s.login = &loginAPI{
		loginPassword: cfg.Authenticator.LoginPassword, methods: cfg.Login,
		tokensOnly: cfg.Restrictions.Passwords, sessionTimeout: cfg.SessionTimeout, gate: s.gate,
	}

	return slices.Concat(
		s.audit.Routes(),
		clients.routes(),
		cfg.Streams.routes(clients, operations),
		s.streamListRoutes(defs, peers),
		users.Routes(),
		permissions.Routes(),
		(&accounts.Limits{Defs: defs, Audit: s.audit, Access: cfg.Access, Quotas: cfg.Core.Quotas}).Routes(),
		s.attempts.Routes(),
		s.policyRoutes(defs, backlogs),
		params.Routes(),
		globals.Routes(),
		s.links.Routes(),
		(&bindings.API{Defs: defs, Operations: operations}).Routes(),
		s.messageRoutes(defs),
		exporter.Routes(),
		s.importer.Routes(),
		(&transfer.Restore{Defs: defs, Audit: s.audit, Restore: cfg.Restore, Timeout: cfg.Timeout, Importer: s.importer}).Routes(),
		(&features.API{Defs: defs, RabbitMQVersion: cfg.RabbitMQVersion}).Routes(),
		(&sse.API{Timeout: cfg.Timeout, Logger: cfg.Logger, Gate: s.gate, Limit: cfg.MaxEventStreams}).Routes(),
		(&backupAPI{
			defs: defs, audit: s.audit, mqttStore: cfg.MQTT.Store, mqttFlows: cfg.MQTT.Flows, capture: cfg.Capture, cut: cfg.Cut,
			restore: cfg.Restore, now: cfg.Core.Clock.Now, version: cfg.Version, timeout: cfg.Timeout,
			exporter: exporter, unreplicated: cfg.Unreplicated, standby: standbyapi.BackupCheck{Operator: cfg.StandbyOperator},
		}).routes(),
		s.queues.routes(),
		(&exchangeAPI{defs: defs, peers: peers, operations: operations, queues: s.queues}).routes(),
		s.clusterRoutes(defs),
		s.vhosts.routes(),
		(&overviewAPI{
			defs: defs, peers: peers, nodes: cfg.Nodes, observer: cfg.Observer,
			operatorPoliciesClosed: cfg.Restrictions.OperatorPolicies, defaultQueueType: cfg.DefaultQueueType,
			nodeTags: cfg.NodeTags, version: cfg.Version, rabbitMQVersion: cfg.RabbitMQVersion,
			clients: clients, globals: globals, queues: s.queues, nodeAPI: s.nodeAPI, health: cfg.Health,
		}).routes(),
		(&standbyapi.Commands{Operator: cfg.StandbyOperator, Audit: s.audit}).Routes(),
		standbyapi.LinkRoutes(cfg.StandbyLink),
		s.stuck.routes(),
		s.login.routes(),
		(&documentAPI{version: cfg.Version, gate: s.gate}).routes(),
	)
}

// policyRoutes returns the routes for both kinds of policies, their previews, and the settings that they can have.
func (s *Server) policyRoutes(defs api.Catalog, backlogs func(context.Context) policyeffect.Counter) []api.Route {
	routes := (&parameters.Settings{Defs: defs}).Routes()
	for _, policies := range []*parameters.Policies{
		{Defs: defs, Audit: s.audit},
		{Defs: defs, Audit: s.audit, Operator: true, Closed: s.cfg.Restrictions.operatorPolicies()},
	} {
		previews := &parameters.PolicyPreviews{Policies: policies, Backlogs: backlogs, Memory: s.gate.Memory}
		routes = slices.Concat(routes, policies.Routes(), previews.Routes())
	}
	return routes
}

func newGate(cfg *Config, defs api.Catalog) *api.Gate {
	gate := &api.Gate{
		Defs: defs, MetadataLoaded: func() bool { return cfg.Health().MetadataReady }, AwaitDeletions: cfg.AwaitDeletions, Lease: cfg.Core.Lease,
		LoginPassword: cfg.Authenticator.LoginPassword, Penalty: cfg.Penalty,
		TokensOnly: cfg.Restrictions.Passwords, Counters: cfg.Attempts, FindUser: cfg.Access.User,
		ResolveNode: func(name string) string { return resolveNode(cfg.Nodes.Names(), name) },
		Logger:      cfg.Logger, Closed: cfg.Closed, Memory: api.Memory{Budget: cfg.Core.Memory},
	}
	counts := new(stats.Admission)
	if cfg.Core.Stats != nil {
		counts, gate.Refused = &cfg.Core.Stats.Admissions.HTTP, &cfg.Core.Stats.Refusals
	}
	gate.Admission = admission.NewWindow(gate.CatchUp, counts)
	return gate
}

// wireCluster creates the resources for nodes and queue groups.
func (s *Server) wireCluster(defs api.Catalog, peers nodequery.Client) {
	cfg := &s.cfg
	s.nodeAPI = &nodeAPI{audit: s.audit, peers: peers, nodes: cfg.Nodes, observer: cfg.Observer, local: cfg.Local, settings: cfg.Settings}
	s.queueGroups = &groupAPI{defs: defs, audit: s.audit, peers: peers, nodes: cfg.Nodes, replicas: cfg.Replicas, health: cfg.Health, mqtt: cfg.MQTT.Store}
	s.nodeAPI.removals = &nodeRemovalAPI{
		defs: defs, audit: s.audit, nodes: cfg.Nodes, retirements: cfg.Retirements, queueGroups: s.queueGroups, queues: s.queues, timeout: cfg.Timeout,
		forgetReplaced: cfg.ForgetReplaced,
	}
	s.rebalancer = &rebalanceAPI{
		defs: defs, audit: s.audit, peers: peers, nodes: cfg.Nodes, replicas: cfg.Replicas,
		balancer: cfg.Balancer, local: cfg.Local, timeout: cfg.Timeout, queueGroups: s.queueGroups,
	}
	s.rebalancer.queues, _ = cfg.Balancer.(QueueBalancer)
	s.rebalancer.spreader, _ = cfg.Balancer.(moveplan.Spreader)
	s.stuck = &stuckAPI{defs: defs, audit: s.audit, peers: peers, nodes: cfg.Nodes, observer: cfg.Observer, local: cfg.Local, queueGroups: s.queueGroups, now: cfg.Core.Clock.Now}
	s.stuck.outcomes = outcomeSource{defs: defs, peers: peers, observer: cfg.Observer, stats: cfg.Core.Stats, lags: cfg.Streams.Lags, links: s.links.Statuses}
}

// clusterRoutes returns the routes for nodes, queue groups, replicas and health checks.
func (s *Server) clusterRoutes(defs api.Catalog) []api.Route {
	cfg := &s.cfg
	return slices.Concat(
		s.nodeAPI.routes(),
		s.queueGroups.routes(),
		(&orphanAPI{defs: defs, audit: s.audit, queueGroups: s.queueGroups}).routes(),
		(&replicaAPI{
			defs: defs, audit: s.audit, placeOf: cfg.Queues.Place, nodes: cfg.Nodes, replicas: cfg.Replicas,
			closed: cfg.Restrictions.replicas(),
		}).routes(),
		(&moves.API{
			Defs: defs, Audit: s.audit, Operator: cfg.Moves, ResolveNode: s.gate.ResolveNode, Closed: cfg.Restrictions.replicas(), Timeout: cfg.Timeout,
		}).Routes(),
		s.rebalancer.routes(),
		s.nodeAPI.removals.routes(),
		(&healthAPI{
			defs: defs, nodes: cfg.Nodes, health: cfg.Health, nodeAPI: s.nodeAPI,
			queueGroups: s.queueGroups,
		}).routes(),
	)
}

// messageRoutes returns the routes that publish, read and find messages, including those of MQTT.
func (s *Server) messageRoutes(defs api.Catalog) []api.Route {
	cfg := &s.cfg
	attacher, _ := cfg.Dialer.(tunnel.Attacher) // optional
	return slices.Concat(
		(&messages.Client{Defs: defs, Dial: cfg.Dialer.Open, MaxBodyBytes: cfg.MaxBodyBytes, Memory: cfg.Core.Memory}).Routes(),
		(&messages.Tunnel{Defs: defs, Attacher: attacher}).Routes(),
		(&messages.Browser{Defs: defs, Audit: s.audit, Store: cfg.Messages, Now: cfg.Core.Clock.Now, Memory: cfg.Core.Memory}).Routes(),
		(&messages.Editor{
			Browser: &messages.Browser{Defs: defs, Audit: s.audit, Store: cfg.Messages, Memory: cfg.Core.Memory},
			Client:  &messages.Client{Defs: defs, Dial: cfg.Dialer.Open, MaxBodyBytes: cfg.MaxBodyBytes, Memory: cfg.Core.Memory},
		}).Routes(),
		messages.NewRouteExplainer(defs).Routes(),
		s.finder.Routes(),
		(&mqtt.API{
			Defs: defs, Audit: s.audit, Store: cfg.MQTT.Store, Exchange: cfg.MQTT.Exchange,
			RoutingKey: cfg.MQTT.RoutingKey, Flows: cfg.MQTT.Flows, Now: cfg.Core.Clock.Now, Memory: cfg.Core.Memory,
		}).Routes(),
	)
}
