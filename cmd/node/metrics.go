package node

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/warrenmq/warren/broker/metrics"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/alarm"
	"github.com/warrenmq/warren/cmd/process"
)

// metricsConns limits concurrent connections to the metrics port.
const metricsConns = 100

// openMetrics listens for Prometheus and for probes.
func (n *Node) openMetrics() (err error) {
	n.scraped, err = n.listenHTTP(n.cfg.Metrics, n.cfg.MetricsTLS, n.cfg.metricsTLS())
	return err
}

// startMetrics serves metrics and probes. It runs first, because probes must work during startup.
func (n *Node) startMetrics(p *parts) error {
	replication := cluster.Figures{
		Self: n.self.Node, Log: n.log, Host: n.host, Meta: n.meta, Edge: n.edge,
		Alive: n.alive, Gossip: n.members,
	}
	var guard func(http.Handler) http.Handler
	if n.cfg.MetricsForUsers {
		guard = n.management.Monitors
	}
	s, err := metrics.New(metrics.Config{
		Guard: guard,
		Identity: func() metrics.Identity {
			cluster := n.cfg.ClusterName
			n.meta.View(func(t *topology.Topology) { cluster = t.ClusterName(cluster) })
			return metrics.Identity{Node: n.cfg.Name, Cluster: cluster, ClusterID: n.clusterID(), Version: n.cfg.Version, RabbitMQVersion: n.cfg.ProductVersion}
		},
		Node:   n.nodeMetrics,
		Stats:  &n.stats,
		Health: metrics.Health{Live: p.failure, Ready: n.Readiness, Started: n.hasStarted},
		Queues: n.queuesLed, Heads: n.recorder.Heads, View: n.meta.View,
		Connections: n.connectionMetrics, Channels: n.channelMetrics, Attempts: &n.attempts,
		Replication: func(f *metrics.Families) {
			replication.Add(f)
			n.disk.addMetrics(f)
			n.clock.AddMetrics(f)
			n.addTransientMetrics(f)
			n.addTransactionMetrics(f)
			n.addMQTTStateMetrics(f)
			n.addXMPPMetrics(f)
			n.addQuotaMetrics(f)
			if workers := n.workers.Load(); workers != nil {
				workers.AddMetrics(f)
			}
			n.addOutboxMetrics(f)
			n.removals.Collect(f, n.edge.PublishedToDeletedQueues())
		},
		Path: n.cfg.MetricsPath, PerObject: n.cfg.MetricsPerObject,
		Logger: n.logger,
	})
	if err != nil {
		return err
	}
	if n.scraped.Enabled() {
		p.start("metrics", func(ctx context.Context) error { return n.scraped.Serve(ctx, s.HTTP(), metricsConns, 0) })
	}
	return nil
}

var (
	errStarting    = errors.New("the node is starting")
	errDrained     = errors.New("the node is in maintenance mode")
	errStopping    = errors.New("the node is stopping")
	errMetaWithout = errors.New("the meta group has no known leader")
	errBehind      = errors.New("some replicas on this node have not caught up or are not voters yet, or a queue group has no leader")
)

func (n *Node) hasStarted() error {
	if !n.ready.Load() {
		return errStarting
	}
	return nil
}

// Readiness is the check behind /healthz/ready. It returns nil if clients may be sent to this node
// and a rolling restart may go on to the next node.
func (n *Node) Readiness() error {
	switch {
	case !n.ready.Load():
		return errStarting
	case n.ineligible.is(shuttingDown):
		return errStopping
	case n.ineligible.is(maintenance):
		return errDrained
	case n.disk.stalled():
		return errDiskStalled
	case n.meta.Leader() == "":
		return errMetaWithout
	case !n.hasCaughtUp():
		return errBehind
	}
	return nil
}

// hasCaughtUp reports whether the node's replicas have caught up at least once since it started. A rolling restart
// waits for that. Later lag under load does not make the node unready.
func (n *Node) hasCaughtUp() bool {
	if n.caughtUp.Load() {
		return true
	}
	ctx, cancel := context.WithTimeout(context.Background(), replicaTimeout)
	defer cancel()
	if n.meta.AwaitsVote() || !n.management.CaughtUp(ctx) {
		return false
	}
	n.caughtUp.Store(true)
	return true
}

// nodeMetrics returns the node's metrics. Its cost does not depend on the number of queues.
func (n *Node) nodeMetrics() metrics.Node {
	s, l := n.alarms.Status(), n.log.Stats()
	f := metrics.Node{
		Started: n.started, MemoryUsed: s.MemoryUsed, MemoryLimit: s.MemoryLimit, DiskFree: s.DiskFree, DiskFreeLimit: s.DiskFreeLimit,
		MemoryAlarm: s.Alarms&alarm.Memory != 0, DiskAlarm: s.Alarms&alarm.Disk != 0, LogBytes: l.Bytes, LogSyncs: l.Syncs,
	}
	f.OpenFiles, f.MaxFiles = process.OpenFiles()
	if l := n.broker.Load(); l != nil {
		f.Connections, f.Channels = l.Open(), l.OpenChannels()
	}
	alive := make(map[string]bool)
	for _, m := range n.members.Members() {
		alive[m.Name] = m.Alive || alive[m.Name]
		if m.Alive && m.ID != n.self.Node {
			f.Peers = append(f.Peers, m.Name)
		}
	}
	for _, name := range (operatorsNodes{n}).Names() {
		if !alive[name] && name != n.cfg.Name {
			f.Unreachable++
		}
	}
	t := n.engines.Totals()
	f.Queues = metrics.Queues{Ready: t.Ready, Unacked: t.Unacked, Bytes: t.Bytes, DeadLetters: t.DeadLetters, Scheduled: t.Scheduled, Oldest: t.Oldest}
	led := n.engines.Led()
	n.meta.View(func(t *topology.Topology) {
		f.Queues.Count = t.CountAt(n.self.Node)
		for _, group := range led {
			f.Queues.Count += t.CountIn(group)
		}
		for _, q := range t.PausedQueues() {
			if q.Home == n.self.Node || slices.Contains(led, q.Group) {
				f.Queues.Paused++
			}
		}
	})
	return f
}

// queuesLed returns the metrics of the queues that this node leads, except hidden and reply queues.
func (n *Node) queuesLed(ctx context.Context) (list []metrics.Queue) {
	figures := n.engines.Figures(ctx)
	capacities := make(map[queue.ID]float64)
	for _, c := range n.recorder.Capacities(ctx) {
		capacities[c.Queue] = c.Value
	}
	add := func(queues []*topology.Queue) {
		for _, q := range queues {
			if q.Hidden() || topology.IsReplyQueue(q.Name) {
				continue
			}
			f := figures[q.ID]
			one := metrics.Queue{
				ID: q.ID, VHost: q.VHost, Name: q.Name, Type: stats.TypeOf(q.Type()),
				Ready: f.Ready, Unacked: f.Unacked, Bytes: f.Bytes, OutBytes: f.OutBytes, Consumers: f.Consumers,
				Capacity: capacities[q.ID], Memory: f.Memory(), InMemory: q.Group == 0, Paused: q.Paused,
				Published: f.Published, Events: f.Events, Unread: f.Unread, Scheduled: f.Scheduled, Ledger: f.Ledger,
			}
			one.Grouped, one.KeysOwned, one.KeyWaiting = f.GroupKey != "", f.KeysOwned, f.KeyWaiting
			one.Duplicates, one.WindowIDs = f.Duplicates, f.DeduplicationIDs
			if one.InMemory {
				resident := f.Resident().Bytes
				one.Memory += resident
				one.Spilled, one.SpilledBytes = f.Spilled, f.Bytes-resident
			}
			if !q.Stream() { // a stream keeps messages that were already read
				one.Oldest = f.Oldest()
			}
			list = append(list, one)
		}
	}
	led := n.engines.Led()
	n.meta.View(func(t *topology.Topology) {
		add(t.QueuesAt(n.self.Node))
		for _, group := range led {
			add(t.QueuesIn(group))
		}
	})
	return list
}

func (n *Node) connectionMetrics() (list []metrics.Connection) {
	for _, i := range n.openConnections("") {
		list = append(list, metrics.Connection{Name: i.Name, VHost: i.VHost, Reads: i.Reads, Writes: i.Writes, Channels: i.Channels})
	}
	return list
}

func (n *Node) channelMetrics() (list []metrics.Channel) {
	l := n.broker.Load()
	if l == nil {
		return nil
	}
	for _, i := range l.Channels("") {
		list = append(list, metrics.Channel{
			Name: i.Name(), VHost: i.Connection.VHost, Consumers: i.Consumers, Unacked: i.Unacked, Unconfirmed: i.Unconfirmed,
			Uncommitted: i.Uncommitted, UncommittedAcks: i.UncommittedAcks, Prefetch: i.Prefetch, SharedPrefetch: i.SharedLimit, Events: i.Messages,
		})
	}
	return list
}
