package cluster

import (
	"context"
	"log/slog"
	"time"

	"github.com/warrenmq/warren/broker/metrics"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/cluster/internal/clustertime"
	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/security"
	"github.com/warrenmq/warren/cluster/tick"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	clockCheckInterval = 2 * time.Second
	clockStartWait     = 3 * time.Second // maximum wait at startup for a majority of clocks to agree
	skewLimit          = time.Second     // skew above this limit is logged
	skewWarnInterval   = 10 * time.Minute
)

// Clock keeps a node's cluster time, and reports the skew between the nodes' wall clocks.
type Clock struct {
	*clustertime.Clock
	logger *slog.Logger

	warnedAt time.Time
	skewed   bool // whether the last log message about skew was a warning
}

// NewClock returns a Clock based on the given wall clock.
func NewClock(wall func() time.Time, logger *slog.Logger) *Clock {
	return &Clock{Clock: clustertime.New(wall), logger: logger}
}

// Run establishes the cluster time, then monitors clock skew until ctx ends. The members callback returns the number of nodes. That number
// must already be up to date when Run starts.
func (c *Clock) Run(ctx context.Context, members func() int, stored *log.Log) error {
	c.SetMembers(members())
	select {
	case <-c.Ready():
	case <-time.After(clockStartWait):
		c.Decide(c.lastStoredTime(stored))
		c.logger.Warn("starting without a majority of clocks that agree; check time synchronization on all nodes", "cluster_time", c.Now())
	case <-ctx.Done():
	}
	for wait.On(ctx, tick.Next(clockCheckInterval)) {
		c.SetMembers(members())
		c.logSkew()
	}
	return nil
}

// lastStoredTime returns the time of the newest command in the log, or the zero time.
func (c *Clock) lastStoredTime(stored *log.Log) (newest time.Time) {
	for _, id := range stored.Groups() {
		at, err := group.LastCommandTime(stored.Group(id))
		if err != nil {
			c.logger.Warn("cannot read the time of a group's last entry", "group", id, "error", err)
		}
		if at.After(newest) {
			newest = at
		}
	}
	return newest
}

func (c *Clock) logSkew() {
	s, known := c.Skew()
	switch {
	case s.Spread > skewLimit && time.Since(c.warnedAt) >= skewWarnInterval:
		c.warnedAt, c.skewed = time.Now(), true
		peers := make(map[string]string)
		for id, offset := range s.Peers {
			peers[security.NodeName(id)] = offset.Round(time.Millisecond).String()
		}
		c.logger.Warn("clock skew detected; check time synchronization on the node with the largest offset from the cluster time",
			"skew", s.Spread.Round(time.Millisecond), "limit", skewLimit, "offset", s.Offset.Round(time.Millisecond), "peer_offsets", peers)
	case s.Spread <= skewLimit && known && c.skewed:
		c.skewed = false
		c.logger.Info("clock skew between the connected nodes is within the limit again", "skew", s.Spread.Round(time.Millisecond))
	}
}

// AddMetrics adds the clock metrics if at least one other node's clock is available for comparison.
func (c *Clock) AddMetrics(f *metrics.Families) {
	if s, known := c.Skew(); known {
		f.Gauge("warren_clock_skew_seconds", "Largest difference between the wall clocks of this node and its connected peers.", s.Spread.Seconds())
		f.Gauge("warren_clock_offset_seconds", "How far this node's wall clock is ahead of the cluster time. Negative if it is behind.", s.Offset.Seconds())
	}
}
