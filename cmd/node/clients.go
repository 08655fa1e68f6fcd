package node

import (
	"context"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/inprocess"
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/outbox"
	"github.com/warrenmq/warren/broker/protocol/amqp091"
	"github.com/warrenmq/warren/broker/protocol/amqp10"
	"github.com/warrenmq/warren/broker/tracing"
	"github.com/warrenmq/warren/cmd/node/internal/adapt"
	"github.com/warrenmq/warren/cmd/node/internal/links"
	"github.com/warrenmq/warren/cmd/node/internal/operator"
	"github.com/warrenmq/warren/cmd/node/internal/outboxes"
	"github.com/warrenmq/warren/cmd/node/internal/standby/gate"
)

// startCore starts the broker that all protocols share.
func (b *builder) startCore(p *parts) (*core.Broker, error) {
	cfg := b.cfg.coreLimits()
	cfg.Publisher, cfg.Queues, cfg.Routes = b.edge, b.queues(), b.routes
	cfg.Committer, cfg.Capacity, cfg.Reserver = adapt.Committer{Edge: b.edge}, b.edge, b.edge
	cfg.Definitions, cfg.Cleanup, cfg.Lease = b.definitions, b.definitions, b.cluster.Meta.Lease()
	cfg.InDoubt = b.cluster.Meta.InDoubt
	cfg.Authenticator, cfg.ChannelsElsewhere = b.logins, b.roster.ChannelsElsewhere
	cfg.Admission = adapt.Admission{Roster: b.roster, Meta: b.cluster.Meta}
	cfg.Alarms, cfg.Stats, cfg.Changed, cfg.Logger = b.cluster.Alarms, &b.stats, b.management.ClientChanged, b.cfg.Logger
	cfg.Quotas, cfg.Memory, cfg.Clock = b.quotas.Limiter, b.memory.Budget, b.clock.Now
	cfg.Replicas = operator.NewQueues(b.queues(), b.view).Replicas
	cfg.ClusterID, cfg.Closed = b.view.ClusterID, (&gate.Logins{Gate: b.gate, Lease: b.cluster.Meta.Lease()}).Refusal
	cfg.Removals, cfg.Home = b.removed, b.cluster.Self
	var _ core.OwnSequenceReader = b.tracker.Tracking
	cfg.Streams = core.Streams{Readers: b.queues(), Tracking: b.tracker.Tracking, Groups: b.tracker.Groups}
	cfg.Events = outbox.ClientEvents{Publisher: b.outboxes.Events, Node: b.cfg.Name}
	cfg.Firehose, cfg.Interceptors = b.outboxes.Firehose, b.cfg.Events.Interceptors
	if err := b.trace(p, &cfg); err != nil {
		return nil, err
	}
	broker, err := core.New(cfg)
	if err != nil {
		return nil, err
	}
	b.cluster.Meta.WatchPermissions(broker.Revise)
	b.cluster.Meta.Watch(broker.DefinitionsChanged)
	p.start("broker core", broker.Run)
	p.start("standby gate", func(ctx context.Context) error { return b.gate.Run(ctx, broker.DisconnectIfClosed) })
	p.start("MQTT wills", b.mqttJanitor(broker).Run)
	b.clients.Broker.Store(broker)
	return broker, nil
}

// serveClients starts the core and the front ends, and announces that the node is ready.
func (b *builder) serveClients(p *parts) error {
	// This stops after the front ends, and before the control socket, whose closing tells an older warrenctl that the node has stopped.
	p.start("last settlements", func(ctx context.Context) error {
		<-ctx.Done()
		if b.finishSettling != nil {
			b.finishSettling()
		}
		return nil
	})
	broker, err := b.startCore(p)
	if err != nil {
		return err
	}
	sockets, err := listener.NewServer(b.cfg.listenerConfig(&b.stats))
	if err != nil {
		return err
	}
	amqp, err := amqp091.New(broker, b.cfg.amqp091())
	if err != nil {
		return err
	}
	settings10 := b.cfg.amqp10()
	settings10.ClaimContainer = b.roster.ClaimContainer
	version10, err := amqp10.New(broker, settings10)
	if err != nil {
		return err
	}
	b.cluster.Meta.Watch(version10.DefinitionsChanged)
	amqp.AMQP10 = version10.Serve
	ports := append(b.endpoints.AMQP(listener.ProxyProtocol(b.cfg.Auth.Proxy)), listener.Endpoint{Listener: b.tunnels})
	p.start("AMQP", func(ctx context.Context) error { return sockets.Serve(ctx, amqp.Serve, ports...) })
	// Give in-process shovel and federation connections their own limit on pending handshakes, so network clients cannot delay them.
	pipes, err := listener.NewServer(b.cfg.listenerConfig(&b.stats))
	if err != nil {
		return err
	}
	local := inprocess.NewListener(b.cfg.Name)
	p.start("in-process AMQP", func(ctx context.Context) error {
		return pipes.Serve(ctx, amqp.Serve, listener.Endpoint{Listener: local})
	})
	if err := b.startPlugins(p, broker, sockets, amqp.Serve); err != nil {
		return err
	}
	if err := b.startXMPP(p, broker); err != nil {
		return err
	}
	if b.cfg.Log != nil && b.cfg.Log.Published() != nil {
		p.start("log exchange", outboxes.LogExchange{
			Name: b.cfg.Name, VHost: b.cfg.First.VHost, Lines: b.cfg.Log.Published, Closed: b.gate.Closed,
			Meta: b.cluster.Meta, Definitions: b.definitions, Routes: b.routes, Edge: b.edge, Logger: b.cfg.Logger,
		}.Run)
	}
	linkTLS, err := b.outgoing().links(b.cfg.LinkTLS)
	if err != nil {
		return err
	}
	// Start shovels and federation links after the front ends that they connect to. Shutdown runs in reverse, so the links stop first.
	supervisor := b.links.Open(links.Config{
		ClusterName: b.cfg.ClusterName, PredeclaredShovels: b.cfg.PredeclaredShovels, Dial: b.cfg.World.Dial, Local: local, Memory: b.memory.Budget,
		Meta: b.cluster.Meta, View: b.view, Edge: b.edge, Clock: b.clock, Events: b.outboxes.Events, Logger: b.cfg.Logger,
		TLS: linkTLS, Closed: b.gate.Refusal, Reverts: b.cluster.Reverts,
	})
	b.cluster.Meta.Pair().Watch(supervisor.Recheck)
	p.start("shovels and federation links", supervisor.Run)
	p.start("maintenance", b.drainer.Run)
	if b.cfg.PauseMinority {
		b.cluster.Flags.PauseMinority.Store(true)
		b.cluster.Flags.Announce(nil)
		p.start("pause_minority", func(ctx context.Context) error { return b.pauser.Run(ctx, broker) })
	}
	p.start("retirement", b.retirement.Run)
	b.health.SetServing()
	b.endpoints.LogStarted()
	b.cfg.Logger.Info("Server startup complete", "node", b.cfg.Name, "amqp", b.endpoints.AMQPAddr(), "cluster", b.cluster.Meta.ClusterID())
	b.cfg.World.Ready(b.Node)
	return nil
}

// trace wraps the core's dependencies with tracing, if a collector is configured.
func (b *builder) trace(p *parts, clients *core.Config) error {
	if b.cfg.Traces == "" {
		return nil
	}
	trust, err := b.outgoing().traces(&b.cfg)
	if err != nil {
		return err
	}
	cfg := tracing.Config{
		Endpoint: b.cfg.Traces, Headers: b.cfg.TracesHeaders, Trust: trust, Node: b.cfg.Name, Version: b.cfg.Version,
		QueueName: b.view.QueueName, Logger: b.cfg.Logger,
	}
	if !b.cfg.World.defaultDial { // on a real network, gRPC's own dialer honors HTTPS_PROXY
		cfg.Dial = b.cfg.World.Dial
	}
	t, err := tracing.New(cfg)
	if err != nil {
		return err
	}
	p.start("traces", t.Run)
	clients.Publisher, clients.Queues = t.Publisher(clients.Publisher), t.Queues(clients.Queues)
	clients.Committer = t.Committer(clients.Committer)
	return nil
}
