package node

import (
	"cmp"
	"errors"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/protocol/amqp091"
	"github.com/warrenmq/warren/broker/protocol/amqp10"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/alarm"
	"github.com/warrenmq/warren/cmd/node/internal/memory"
	"github.com/warrenmq/warren/cmd/node/internal/mqttflows"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/xslices"
)

// spareFiles is the number of file descriptors reserved for the log, cluster connections, snapshots and HTTP.
const spareFiles = 4096

// httpLimits holds the maximum numbers of connections to the HTTP servers.
type httpLimits struct{ management, metrics int }

// withinFiles lowers the connection limits to fit the given open file limit, which is 0 if unknown. Without this cap, clients could use up
// all file descriptors, and the node would stop when the shared log failed to open its next segment.
func (c Config) withinFiles(most uint64) Config {
	c.httpConns = httpLimits{managementConns, metricsConns}
	if most == 0 {
		return c
	}
	spare := min(most/2, spareFiles)
	c.httpConns = httpLimits{int(min(managementConns, spare/4)), int(min(metricsConns, spare/16))}
	clients := most - spare
	handshakes := min(uint64(c.Auth.MaxHandshakes), clients/4)
	connections := min(uint64(c.MaxConnections), clients-handshakes)
	if connections < uint64(c.MaxConnections) {
		c.openFileLimit = most
		c.Logger.Warn("connection limit lowered because the open file limit is too low; raise it with ulimit -n or LimitNOFILE",
			"open_file_limit", most, "max_connections", connections, "configured_max_connections", c.MaxConnections,
			"max_http_connections", c.httpConns.management)
	}
	c.Auth.MaxHandshakes, c.MaxConnections = int(handshakes), int(connections)
	return c
}

// resources returns the source of memory and disk measurements. Config.MemoryTotal overrides the measured total.
func (c *Config) resources() alarm.Resources {
	r := c.World.Resources(c.DataDir, c.path("log"), c.path(spillDirectory))
	if m, ok := r.(*alarm.Machine); ok {
		m.Total = c.MemoryTotal
	}
	return r
}

// assumedMemory is the memory size used for sizing buffers if the real size cannot be measured.
const assumedMemory = 4 << 30

// usableMemory returns the amount of memory available to the node. It does not report a failed measurement, because the alarm monitor does.
func (c *Config) usableMemory() uint64 {
	if _, total, err := c.resources().Memory(); err == nil {
		return total
	}
	return assumedMemory
}

// partialMessageLimits returns the per-connection and total memory limits for partially received messages and open transactions. The
// defaults are generous, because RabbitMQ has no such limits, and existing applications may send large messages on many channels at once.
func (c *Config) partialMessageLimits() (one, all uint64) {
	total := c.usableMemory()
	one = cmp.Or(c.UnfinishedBytes, max(min(total/32, 256<<20), 4*c.MaxMessageBytes))
	all = cmp.Or(c.UnfinishedTotal, total/4)
	one = max(one, c.MaxMessageBytes)
	return one, max(all, one)
}

// transientBytes returns the memory limit for the messages of transient queues.
func (c *Config) transientBytes() uint64 {
	if c.TransientBytes > 0 {
		return c.TransientBytes
	}
	return min(c.usableMemory()/8, 64<<20)
}

// cacheBytes returns the size of the log's cache.
func (c *Config) cacheBytes() int64 {
	if c.CacheBytes != 0 {
		return c.CacheBytes
	}
	return int64(min(c.usableMemory()/16, 48<<20))
}

// coreLimits returns a core.Config with the settings filled in and the dependencies unset.
func (c *Config) coreLimits() core.Config {
	cfg := core.Config{
		Node: c.Name, PublishTimeout: c.PublishTimeout, ConsumerTimeout: c.ConsumerTimeout,
		ConsumerTimeoutAction: policy.TimeoutAction(c.ConsumerTimeoutAction),
		MaxConnections:        c.MaxConnections, MaxChannels: c.MaxChannels, MaxConsumers: c.MaxConsumers,
		MaxMessageBytes: c.MaxMessageBytes, MaxPropertyBytes: c.amqp091().MaxPropertyBytes(),
		DeliveryWindow: c.DeliveryWindow, DeliveryBudget: c.DeliveryBudget,
		RelaxedRedeclare: c.RelaxedRedeclare, ReviseQueues: c.ReviseQueues,
	}
	cfg.AssemblyBytes, cfg.AssemblyTotal = c.partialMessageLimits()
	return cfg
}

func (c *Config) listenerConfig(s *stats.Node) listener.Config {
	return listener.Config{
		HandshakeTimeout: c.HandshakeTimeout, TLSTimeout: c.TLSTimeout, MaxConnections: c.MaxConnections,
		MaxHandshakes: c.Auth.MaxHandshakes, MaxHandshakesPerAddress: c.Auth.MaxHandshakesPerAddress, Stats: s, Logger: c.Logger,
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

// validateClientLimits validates the client limits by calling the checks in the client-facing packages.
func (c *Config) validateClientLimits() error {
	return errors.Join(c.amqp091().Validate(), c.amqp10().Validate(), c.coreLimits().ValidateLimits(), c.listenerConfig(new(stats.Node)).Validate())
}

// newMemory creates the memory budget. Nearly every component needs the budget, so the budget is created first. It uses closures to access
// the components created later.
func (b *builder) newMemory() *memory.Monitor {
	m := memory.New(b.cfg.usableMemory(), memory.State{
		Topology: func(read func(*topology.Topology)) { b.cluster.Meta.View(read) },
		MQTT:     func(read func(*mqttstate.State)) { b.cluster.Meta.MQTT().Read(read) },
	}, b.cfg.Logger)
	m.Measure(budget.Caches, func() int64 { return b.log.Stats().CacheBytes })
	m.Measure(budget.Caches, func() int64 { return b.cluster.Host.SegmentUsage().CacheBytes })
	m.Measure(budget.Caches, b.removed.Bytes)
	m.Measure(budget.Queued, func() int64 { return int64(b.spiller.Stats().MemoryBytes) })
	m.Measure(budget.Queued, func() int64 { return mqttflows.Memory(b.cluster.Host.Groups()) })
	m.Measure(budget.Queued, func() int64 { return b.deduplicationIDs().Measure() })
	m.Measure(budget.Queued, func() int64 { return b.retained.Memory() })
	return m
}

func (b *builder) deduplicationIDs() memory.IDs {
	each := func(visit func(uint64, *queue.State)) {
		for _, g := range b.cluster.Host.Groups() {
			g.Locked(func(s *queue.State) { visit(g.ID(), s) })
		}
		b.transient.Locked(func(s *queue.State) { visit(cluster.TransientGroup, s) })
	}
	peers := func(id uint64) []string {
		g, _ := b.cluster.Meta.Group(id) // the transient queues have no group, and so no peers
		return xslices.Filter(b.view.Others(), g.Hosts)
	}
	return memory.IDs{Each: each, Peers: peers, Budget: b.memory.Budget, Flags: b.cluster.Flags, Logger: b.cfg.Logger}
}

// followWatermark passes a new memory watermark to the memory budget and to the Config.MemoryLimit callback.
func (b *builder) followWatermark(bytes uint64) {
	b.memory.FollowWatermark(bytes)
	if b.cfg.MemoryLimit != nil {
		b.cfg.MemoryLimit(bytes)
	}
}
