package node

import (
	"context"
	"net/http"

	"github.com/warrenmq/warren/broker/metrics"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cmd/node/internal/collect"
)

// metricsConns limits concurrent connections to the metrics port.
const metricsConns = 100

// startMetrics starts serving metrics and health probes. It runs first, because the probes must work during startup.
func (b *builder) startMetrics(p *parts) error {
	health := &collect.Health{Name: b.cfg.Name, Report: b.health.FullReport, Assess: b.management.Assess, Closed: b.gate.Closed}
	replication := cluster.Metrics{
		Self: b.cluster.Self.Node, Log: b.log, Host: b.cluster.Host, Meta: b.cluster.Meta, Edge: b.edge,
		Alive: health.Runs, Gossip: b.cluster.Members,
	}
	collectors := []func(*metrics.Families){ // metrics are written in this order
		health.Collect,
		replication.Add,
		b.meter.AddMetrics,
		b.gate.Collect,
		b.disk.Collect,
		b.pauser.Collect,
		b.certificateHealth().Collect,
		b.slowNodes.Collect,
		b.clock.AddMetrics,
		b.spiller.Collect,
		b.memory.Collect,
		collect.Transactions{Edge: b.edge, Engines: b.cluster.Engines}.Collect,
		collect.Moves{Meta: b.cluster.Meta, Engines: b.cluster.Engines}.Collect,
		collect.MQTT{Meta: b.cluster.Meta, Retained: b.retained.Ledger}.Collect,
		collect.Tiering{Store: b.objectStore, Claim: b.claim, Host: b.cluster.Host}.Collect,
		b.xmppCluster().Collect,
		b.tracker.Collect,
		b.quotas.Collect,
		b.links.Collect,
		b.outboxes.Collect,
		func(f *metrics.Families) { b.removals.Collect(f, b.edge.PublishedToDeletedQueues()) },
	}
	node := &collect.Node{
		Name: b.cfg.Name, Started: b.started, View: b.view, Meta: b.cluster.Meta, Log: b.log,
		Alarms: b.cluster.Alarms, Engines: b.cluster.Engines, Recorder: b.recorder, Clients: b.clients,
	}
	streams := &collect.Streams{Meta: b.cluster.Meta, Recorder: b.recorder, Lags: b.tracker.Lags}
	b.cluster.Meta.Watch(streams.Changed)
	var guard func(http.Handler) http.Handler
	if b.cfg.MetricsForUsers {
		guard = b.management.Monitors
	}
	s, err := metrics.New(metrics.Config{
		Guard: guard, Memory: b.memory.Budget,
		Identity: func() metrics.Identity {
			cluster := b.view.ClusterName(b.cfg.ClusterName)
			return metrics.Identity{
				Node: b.cfg.Name, Cluster: cluster, ClusterID: b.view.ClusterID(), Version: b.cfg.Version, RabbitMQVersion: b.cfg.ProductVersion,
			}
		},
		Node:   node.Totals,
		Stats:  &b.stats,
		Health: metrics.Health{Live: p.failure, Ready: b.health.Readiness, Started: b.health.Started},
		Queues: node.Queues, Heads: b.recorder.Heads, View: b.cluster.Meta.View,
		Streams: streams.Totals, ConsumerLags: b.tracker.Lags,
		Connections: b.clients.ConnectionMetrics, Channels: b.clients.ChannelMetrics, Attempts: &b.attempts,
		Replication: func(f *metrics.Families) {
			for _, add := range collectors {
				add(f)
			}
		},
		Path: b.cfg.MetricsPath, PerObject: b.cfg.MetricsPerObject,
		Logger: b.cfg.Logger,
	})
	if err != nil {
		return err
	}
	if b.endpoints.Metrics.Enabled() {
		p.start("metrics", func(ctx context.Context) error {
			return b.endpoints.Metrics.Serve(ctx, s.HTTP(), b.cfg.httpConns.metrics, 0)
		})
	}
	return nil
}
