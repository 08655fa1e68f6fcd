package node

import (
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cmd/node/internal/memory"
	"github.com/warrenmq/warren/cmd/node/internal/mqttflows"
	"github.com/warrenmq/warren/internal/budget"
)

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
	m.Measure(budget.Queued, func() int64 { return b.retained.Memory() })
	return m
}

// followWatermark passes a new memory watermark to the memory budget and to the Config.MemoryLimit callback.
func (b *builder) followWatermark(bytes uint64) {
	b.memory.FollowWatermark(bytes)
	if b.cfg.MemoryLimit != nil {
		b.cfg.MemoryLimit(bytes)
	}
}
