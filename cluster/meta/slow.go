package meta

import (
	"time"

	"github.com/warrenmq/warren/cluster/log"
)

// quietTime is how long the metadata must stay unchanged before a slow node requests a lease again.
const quietTime = 10 * time.Second

// declinesLease reports whether this node should work without a lease. Every change waits for all lease holders, so a slow node declines
// the lease while the metadata is changing. That node's clients wait for read barriers instead. Only the read barrier goroutine may call
// declinesLease.
func (rb *readBarrier) declinesLease() bool {
	return rb.cfg.slow(rb.cfg.Self.ID) && rb.node.Leader() != rb.cfg.Self.ID && time.Since(rb.changedAt) < quietTime
}

func (c *Config) slow(serverID string) bool { return c.Slow != nil && c.Slow(serverID) }

// WriteTimes returns the durations of the meta group's disk writes.
func (g *stallDetector) WriteTimes() log.Histogram { return g.times.Histogram() }
