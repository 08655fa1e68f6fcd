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
func (m *Meta) declinesLease() bool {
	return m.slow(m.cfg.Self.ID) && m.Leader() != m.cfg.Self.ID && time.Since(m.barriers.changedAt) < quietTime
}

func (m *Meta) slow(serverID string) bool { return m.cfg.Slow != nil && m.cfg.Slow(serverID) }

// WriteTimes returns the durations of the meta group's disk writes.
func (m *Meta) WriteTimes() log.Histogram { return m.stalls.times.Histogram() }
