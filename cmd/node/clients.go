package node

import (
	"context"
	"errors"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/protocol/amqp091"
	"github.com/warrenmq/warren/broker/protocol/amqp10"
)

// coreLimits returns the settings of the core, without its dependencies.
func (n *Node) coreLimits() core.Config {
	c := &n.cfg
	cfg := core.Config{
		Node: c.Name, PublishTimeout: c.PublishTimeout, ConsumerTimeout: c.ConsumerTimeout,
		MaxConnections: c.MaxConnections, MaxChannels: c.MaxChannels, MaxConsumers: c.MaxConsumers,
		MaxMessageBytes: c.MaxMessageBytes, MaxPropertyBytes: c.amqp091().MaxPropertyBytes(),
		DeliveryWindow: c.DeliveryWindow, DeliveryBudget: c.DeliveryBudget,
		RelaxedRedeclare: c.RelaxedRedeclare, ReviseQueues: c.ReviseQueues,
	}
	cfg.AssemblyBytes, cfg.AssemblyTotal = n.partialMessageLimits()
	return cfg
}

func (n *Node) listenerConfig() listener.Config {
	c := &n.cfg
	return listener.Config{
		HandshakeTimeout: c.HandshakeTimeout, TLSTimeout: c.TLSTimeout, MaxConnections: c.MaxConnections,
		MaxHandshakes: c.Auth.MaxHandshakes, MaxHandshakesPerAddress: c.Auth.MaxHandshakesPerAddress, Stats: &n.stats, Logger: n.logger,
	}
}

func (c *Config) amqp091() amqp091.Config {
	return amqp091.Config{
		Product: c.Product, Version: c.ProductVersion, ClusterName: c.ClusterName, Information: "Warren " + c.Version,
		ChannelMax: c.ChannelMax, FrameMax: c.FrameMax, InitialFrameMax: c.InitialFrameMax, Heartbeat: c.Heartbeat, Prefetch: c.Prefetch,
	}
}

func (c *Config) amqp10() amqp10.Config {
	return amqp10.Config{
		Product: c.Product, Version: c.ProductVersion, ClusterName: c.ClusterName, Information: "Warren " + c.Version,
		DefaultVHost: c.First.VHost, FrameMax: c.FrameMax, InitialFrameMax: c.InitialFrameMax, Heartbeat: c.Heartbeat,
		MaxSessions: c.MaxSessions, MaxLinks: c.MaxLinks, ForbidAddressV1: c.ForbidAddressV1, MaxQueues: c.ClusterLimits.Queues,
	}
}

// validateClientLimits runs the checks of the packages that serve clients.
func (n *Node) validateClientLimits() error {
	return errors.Join(n.cfg.amqp091().Validate(), n.cfg.amqp10().Validate(), n.coreLimits().ValidateLimits(), n.listenerConfig().Validate())
}

// startCore starts the broker that all protocols share.
func (n *Node) startCore(p *parts) (*core.Broker, error) {
	cfg := n.coreLimits()
	cfg.Publisher, cfg.Queues, cfg.Routes = n.edge, queues{n.edge, n.definitions}, n.routes
	cfg.Committer, cfg.Capacity = committer{n.edge}, n.edge
	cfg.Definitions, cfg.Cleanup, cfg.Lease = n.definitions, n.definitions, n.meta.Lease()
	cfg.Authenticator, cfg.Admission, cfg.ChannelsElsewhere = leasedLogins{n.checker, n}, admission{n.roster, n.meta}, n.roster.ChannelsElsewhere
	cfg.Alarms, cfg.Stats, cfg.Changed, cfg.Logger = n.alarms, &n.stats, n.management.ClientChanged, n.logger
	cfg.Quotas, cfg.Clock = n.quotas, n.clock.Now
	cfg.Replicas = operatorsQueues{node: n, leaders: &leaderCache{node: n}}.replicas
	cfg.ClusterID = n.clusterID
	n.observeClients(&cfg)
	if err := n.trace(p, &cfg); err != nil {
		return nil, err
	}
	broker, err := core.New(cfg)
	if err != nil {
		return nil, err
	}
	n.meta.WatchPermissions(broker.Revise)
	p.start("broker core", broker.Run)
	p.start("MQTT wills", n.mqttJanitor(broker).Run)
	n.broker.Store(broker)
	return broker, nil
}

// serveClients starts the core and the front ends, and announces that the node is ready.
func (n *Node) serveClients(p *parts) error {
	broker, err := n.startCore(p)
	if err != nil {
		return err
	}
	sockets, err := listener.NewServer(n.listenerConfig())
	if err != nil {
		return err
	}
	amqp, err := amqp091.New(broker, n.cfg.amqp091())
	if err != nil {
		return err
	}
	settings10 := n.cfg.amqp10()
	settings10.ClaimContainer = n.roster.ClaimContainer
	version10, err := amqp10.New(broker, settings10)
	if err != nil {
		return err
	}
	n.meta.Watch(version10.DefinitionsChanged)
	amqp.AMQP10 = version10.Serve
	proxy := listener.ProxyProtocol(n.cfg.Auth.Proxy)
	endpoints := []listener.Endpoint{{Listener: n.clients, Proxy: proxy}}
	if n.clientsTLS != nil {
		endpoints = append(endpoints, listener.Endpoint{Listener: n.clientsTLS, TLS: n.clientTLS, Proxy: proxy})
	}
	p.start("AMQP", func(ctx context.Context) error { return sockets.Serve(ctx, amqp.Serve, endpoints...) })
	if err := n.serveInProcess(p, amqp.Serve); err != nil {
		return err
	}
	if err := n.startPlugins(p, broker, sockets, amqp.Serve); err != nil {
		return err
	}
	if err := n.startXMPP(p, broker); err != nil {
		return err
	}
	if n.cfg.Log != nil && n.cfg.Log.Published() != nil {
		p.start("log exchange", n.publishLog)
	}
	n.startWorkers(p, broker)
	p.start("maintenance", n.maintain)
	n.ready.Store(true)
	n.logger.Info("started TCP listener on " + n.clients.Addr().String()) // scripts wait for these words
	if n.clientsTLS != nil {
		n.logger.Info("started TLS (SSL) listener on " + n.clientsTLS.Addr().String())
	}
	n.logger.Info("Server startup complete", "node", n.cfg.Name, "amqp", n.clients.Addr().String(), "cluster", n.meta.ClusterID())
	n.cfg.World.Ready(n)
	return nil
}
